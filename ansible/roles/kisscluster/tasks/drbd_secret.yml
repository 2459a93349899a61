---
# Nodes with different secrets cannot connect, and no change reaches both at the same moment. So a pair keeps what its nodes
# with disks have, even if that is no secret. Only a pair without disks gets a new one.
- name: Look for DRBD's secret and for its disks # noqa: risky-shell-pipe
  ansible.builtin.shell: |
    set -e
    cd /etc/drbd.d || exit 0
    if grep -qsE '^\s*resource\s' ../drbd.conf ./*.res || grep -qs ' cs:' /proc/drbd; then echo disks; fi
    test -e global_common.conf || exit 0
    for option in cram-hmac-alg shared-secret; do
      sed -nE 's/^[^#]*\b('$option'\s+("[^"]*"|[^"; ]+)\s*;).*/\1/p' global_common.conf
    done
  register: kisscluster_mirror
  changed_when: false
  check_mode: false
  no_log: true

- name: Keep DRBD's secret, or generate one for a new pair # noqa: run-once[task]
  ansible.builtin.set_fact:
    kisscluster_authentication: "{{ kisscluster_kept | first | default([] if kisscluster_with_disks else kisscluster_fresh) }}"
  vars:
    kisscluster_found: "{{ kisscluster_installed | map('extract', hostvars, ['kisscluster_mirror', 'stdout_lines']) | list }}"
    kisscluster_with_disks: "{{ kisscluster_found | select('contains', 'disks') | list }}"
    kisscluster_kept: "{{ (kisscluster_with_disks or kisscluster_found) | map('reject', 'eq', 'disks') | map('list') | select | list }}"
    kisscluster_fresh:
      - cram-hmac-alg sha256;
      - shared-secret "{{ lookup('ansible.builtin.password', '/dev/null length=48 chars=ascii_letters,digits') }}";
  run_once: true
  no_log: true
