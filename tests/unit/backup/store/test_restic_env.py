"""What restic gets from restic.env. A real shell is the reference."""

import random
import string
import subprocess
from pathlib import Path

import pytest

from kisscluster.backup.store import restic_env
from kisscluster.backup.store.restic import Restic
from kisscluster.base.exits import Failure
from tests.unit.backup.store.rest_server import serving

pytestmark = pytest.mark.needs("restic")


def call(etc: Path, text: bytes) -> tuple[list[str], dict[str, str]]:
    (etc / "backup.password").write_text("test")
    (etc / "restic.env").write_bytes(text)
    return Restic("rest:https://nas.example/pair", "store", str(etc)).call()


@pytest.mark.parametrize("text", [
    'A="b c"   # KiB/s', "A=b # it's", "A=b#c", "A=#b", "A= # none", "A='b # $c \\'", "A='it'\\''s'",
    'A="\\"\\$\\x"', 'B=b\nA="$B ${B}c"$B', "export B='b' A=ü", "B='b'; A='c';", 'A="b \\\n c\nd"', "A=b==",
])
def test_value_is_that_of_a_shell_also_if_windows_saved_the_file(tmp_path: Path, text: str) -> None:
    expected = subprocess.check_output(["bash", "-c", f'{text}\nprintf %s "$A"']).decode()
    windows = f"{text}\n".replace("\n", "\r\n")
    for saved in (text.encode(), windows.encode("utf-8-sig"), windows.encode("utf-16")):
        assert call(tmp_path, saved)[1]["A"] == expected


@pytest.mark.parametrize("value", ["--limit-upload 5000", "it's", "pa$$word", "a;b&c(", "x=y", "k7\\Qx2", "k7Qx2;",
                                   "k7'Qx'2", "k7`Qx`2", "'k7", '"k7"x', "$(k7)", "~/k7", "k7 B=x"])
def test_value_without_quotes_around_it_keeps_its_text(tmp_path: Path, value: str) -> None:
    variables = call(tmp_path, f"A={value}\nB = {value} \n".encode())[1]
    assert variables["A"] == variables["B"] == value


def test_random_passwords_stand_as_in_release_0_4(tmp_path: Path) -> None:
    rng, file = random.Random(1), tmp_path / "restic.env"
    for _ in range(500):
        password = "k" + "".join(rng.choices(string.ascii_letters + string.digits + string.punctuation, k=20))
        file.write_text(f"A={password}\n")
        assert restic_env.read(str(file), {}) == {"A": password}


def test_lines_that_release_0_5_reads_otherwise_are_found(tmp_path: Path) -> None:
    file = tmp_path / "restic.env"
    file.write_text("A=k7\\Qx2\nB='k7\\Qx2\n'\n\nC=b;\n"
                    "OPTIONS=\"--limit-upload 5\"  # KiB/s\nD=it's\nE=b F=c\nG=$A/+=\n")
    assert restic_env.ambiguous_lines(str(file)) == [1, 5, 8]


def test_file_that_is_too_large_is_not_cut_silently(tmp_path: Path) -> None:
    with pytest.raises(Failure, match="line 16385, not shown: expected the end of the file, which may have 64 KiB"):
        call(tmp_path, b"A=b\n" * 20000)


def test_quotes_keep_an_option_together(tmp_path: Path) -> None:
    assert call(tmp_path, b"OPTIONS=\"-o sftp.command='ssh -p 23'\"")[0] == ["restic", "-o", "sftp.command=ssh -p 23"]


@pytest.mark.parametrize("line", [
    b"hidden", b"A=hidden\xfc", b"A=hidden\0", b"OPTIONS=a'hidden", b"RESTIC_PASSWORD_COMMAND=hidden",
    pytest.param(b"A=" + b"$(hidden" * 7500, id="60 KB"), pytest.param(b"A=" + b"hidden" * 11000, id="66 KB")])
def test_error_names_the_place_but_not_the_value(tmp_path: Path, line: bytes) -> None:
    with pytest.raises(Failure, match=r"restic.env: (line 2,|key OPTIONS, value) not shown: expected") as caught:
        call(tmp_path, b"# S3\n" + line)
    assert "hidden" not in str(caught.value)


@pytest.mark.parametrize("text", [
    "RESTIC_REST_USERNAME=me\r\nRESTIC_REST_PASSWORD='hidden@/ %'\r\n",
    "RESTIC_REPOSITORY=rest:http://me:hidden%40%2F%20%25@127.0.0.1:{}",
])
def test_rest_login_reaches_the_server_but_no_command_line(tmp_path: Path, text: str) -> None:
    with serving(tmp_path) as server:
        server.login, words = "me:hidden@/ %", ["--no-lock", "--no-cache", "cat", "config"]
        (tmp_path / "restic.env").write_text(text.format(server.server_port))
        assert "chunker" in server.restic.checked(server.restic.run(words, 20))
        assert b"chunker" in subprocess.check_output(typed := server.restic.typed(*words), shell=True)
        assert "hidden" not in f"{typed} {server.restic.call()[0]}"


def test_file_cannot_choose_another_repository(tmp_path: Path) -> None:
    variables = call(tmp_path, b"RESTIC_REPOSITORY=rest:https://me:x@nas.example/other")[1]
    assert variables["RESTIC_REPOSITORY"] == "rest:https://nas.example/pair"
