"""kc-configure ends only when each node knows the other's new configuration."""


from tests.cli.configure_pair import ConfigurePair

QUORUM = """\
#!/bin/sh
case $3 in */peer/run) other={base}/run ;; *) other={base}/peer/run ;; esac
echo new > $3/local/config
setsid sh -c "sleep 0.5; echo new > $other/peer/local/config" >/dev/null 2>&1 &
"""


def test_configure_waits_until_both_nodes_report_the_same_configuration(pair: ConfigurePair) -> None:
    """Until then, kc-status would report that the configurations differ."""
    facts = [pair.base / run / name for run in ("run", "peer/run") for name in ("local/config", "peer/local/config")]
    for fact in facts:
        fact.parent.mkdir(parents=True, exist_ok=True)
        fact.write_text("old\n")
    stub = pair.base / "bin/kc-quorum"  # it plays the heartbeat too
    stub.write_text(QUORUM.format(base=pair.base))
    stub.chmod(0o755)
    done = pair.call("kc-configure")
    assert done.returncode == 0 and "differs" not in done.stderr
    assert [fact.read_text() for fact in facts] == ["new\n"] * 4
