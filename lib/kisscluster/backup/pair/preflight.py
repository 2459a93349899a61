"""Ask kc-configure beforehand whether it could create the guests that kc-restore --all is to bring back."""

import json
import os
import shutil
from collections.abc import Mapping
from contextlib import suppress
from tempfile import TemporaryDirectory

from kisscluster.backup.new_definition import NewDefinition
from kisscluster.base.cli import Call
from kisscluster.base.config import Config
from kisscluster.base.run import run

TIMEOUT = 600.0


def without_room(call: Call, config: Config, definitions: Mapping[str, NewDefinition]) -> dict[str, str]:
    """The guests whose disks do not fit, with the reason. Other errors are warnings: an edit can fix them later."""
    from kisscluster.configure.api import lack_of_room  # it loads the whole planner

    errors = _check(call, config, definitions) if definitions else []
    for line in errors:
        if not lack_of_room(line):
            call.warn(f"kc-configure will refuse this: {line}")
    return dict(filter(None, map(lack_of_room, errors)))


def _check(call: Call, config: Config, definitions: Mapping[str, NewDefinition]) -> list[str]:
    """kc-configure reads the definitions beside its kisscluster.conf. So it gets a copy of both."""
    with TemporaryDirectory(prefix="kc-restore.") as folder:
        copy = config._replace(file=shutil.copy(config.file, folder))
        os.makedirs(f"{copy.definitions}/vm")
        with suppress(FileNotFoundError):
            shutil.copytree(config.definitions, copy.definitions, ignore=lambda *_: [".git"], dirs_exist_ok=True)
        for name, definition in definitions.items():
            if not definition.exists:
                with open(f"{copy.definitions}/vm/{name}.yml", "w", encoding="utf-8") as file:
                    file.write(definition.text("its backup"))
        check = ["kc-configure", "--config", copy.file, "--check", "--json", "--quiet", *definitions]
        done = run(check, TIMEOUT)
    with suppress(ValueError, LookupError):
        return str(json.loads(done.stdout)["error"]).splitlines()
    return [done.message] if done.status else []
