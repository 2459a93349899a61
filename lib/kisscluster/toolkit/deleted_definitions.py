"""Find the guests whose definition was deleted, and the command that restores it."""

import os
import re

from kisscluster.base.config import Config, vm_names
from kisscluster.cluster.observe.kernel import text_of

LAST_WITH = "git log -1 --diff-filter=AMT --format=%h --"  # the last commit that did not delete a file


def deleted_definitions(config: Config) -> dict[str, str]:
    """Return the command for each guest. Only guests in numbers.yml ever had a definition."""
    work, out = config.definitions, dict[str, str]()
    if not (numbers := text_of(f"{work}/numbers.yml")):
        return out
    if not (gone := [vm for vm in vm_names(config) if not os.path.exists(f"{work}/vm/{vm}.yml")]):
        return out
    import glob  # both are slow to import, and kc-status rarely gets here

    from kisscluster.base.definition_yaml import read_keys

    renamed = {str(read_keys(file).get("was")) for file in glob.glob(f"{work}/vm/*.yml")}
    for vm in gone:
        if vm not in renamed and re.search(rf"""(?m)^['"]?{re.escape(vm)}['"]?:""", numbers):
            file = f"vm/{vm}.yml"
            out[vm] = f"cd {work} && git checkout $({LAST_WITH} {file}) -- {file} && kc-configure"
    return out
