#!/bin/sh
# Makes a node of the current folder, and runs a command there. Needs namespaces of its own for mounts and the host name.
set -eu
mkdir -p bin disks etc/drbd.d etc/kisscluster/vm definitions/vm dev/shm dev/drbd/by-res/old net/br0/bridge

cat >etc/kisscluster/kisscluster.conf <<END
cluster = demo
ping = 192.0.2.1
[nodes]
[[node1]]
production = 192.0.2.11
storage = 10.0.0.1
[[node2]]
production = 192.0.2.12
storage = 10.0.0.2
END
printf 'node = node1\nmemory = 64\ncpus = 1\nbridge = br0\nhardware = 4\n' >etc/kisscluster/vm/old.conf
echo 'resource old { disk { al-extents 257; } }' >etc/drbd.d/old.res
truncate -s 1M image.raw disks/old dev/drbd/by-res/old/0

echo "{node: node1, memory: 64, cpus: 1, bridge: br0, disks: [8M]}" >definitions/defaults.yml
echo "cpus: 2" >definitions/vm/old.yml
echo "import: [{file: $PWD/image.raw, format: raw}]" >definitions/vm/new.yml
echo "identity: old" >definitions/vm/twin.yml
echo "bridge: br9" >definitions/vm/wrong.yml
echo "state: absent" >definitions/vm/gone.yml

cat >bin/stub <<END
#!/bin/sh
echo "\${0##*/} \$*" >>"$PWD/calls"
case "\$*" in
--version) echo 'QEMU emulator version 10.0.2' ;;
info*) echo '{"format": "raw", "virtual-size": 1048576}' ;;
dump-xml) echo '<config><resource name="old" conf-file-line="/etc/drbd.d/old.res:1"><host name="node1">
    <volume vnr="0"><device minor="10"/><disk>$PWD/disks/old</disk><meta-disk>internal</meta-disk></volume>
    <address port="7790">10.0.0.1</address></host></resource></config>' ;;
"role old"*) echo Primary/Secondary ;;
"role new") exit 10 ;;
cstate*) echo Connected ;;
dstate*) echo UpToDate/UpToDate ;;
"get-gi old/0") echo 1234567890ABCDEF:0 ;;
"get-gi new/0") grep -q create-md "$PWD/calls" && echo 0000000000000004:0 ;;
dump-md*) echo 'No valid meta data found' && exit 255 ;;
*"resize old/0") truncate -s 8M /dev/drbd/by-res/old/0 ;;
*query-named-block-nodes) echo '[{"node-name": "disk0", "image": {"virtual-size": 1048576}}]' ;;
esac
END
chmod +x bin/stub
for program in drbdadm kc-monitor lvs vgs qemu-img qemu-system-x86_64 systemctl; do
    ln -s stub "bin/$program"
done

# The modules have fixed paths
cp /etc/passwd /etc/group /etc/ld.so.cache etc
for device in null urandom; do
    touch "dev/$device"
    mount --bind "/dev/$device" "dev/$device"
done
mount --bind net /sys/class/net
mount --bind etc /etc
mount --rbind dev /dev
hostname node1

export PATH="$PWD/bin:$PATH" ANSIBLE_HOME="$PWD/home" ANSIBLE_REMOTE_TEMP="$PWD/home" ANSIBLE_PIPELINING=1
export ANSIBLE_NO_TARGET_SYSLOG=1
exec "$@"
