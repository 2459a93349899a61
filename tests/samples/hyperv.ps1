# Hyper-V's commands for one guest, as far as the lines of docs/vmware.md use them. $state and $paths are set before.
function Card($switch, $mac, $vlan) { [pscustomobject]@{ SwitchName = $switch; MacAddress = $mac; VlanSetting = $vlan } }
function Get-VM {
    [pscustomobject]@{
        State = $state; Id = 'a'; MemoryStartup = 2GB; ProcessorCount = 2; Generation = 2
        HardDrives = @($paths | ForEach-Object { @{ Path = $_; DiskNumber = $(if ($_ -like 'Disk*') { 0 }) } })
        NetworkAdapters = @(
            (Card 'Lan "a"' '00155D010203' @{ OperationMode = 'Access'; AccessVlanId = 20 }),
            (Card 'b' '00155D010204' @{ OperationMode = 'Untagged' }),
            (Card 'c' '00155D010205' @{ OperationMode = 'Trunk'; NativeVlanId = 1; AllowedVlanIdListString = '2-5' }))
    }
}
function Get-VHD($path) { @{ Path = $path; Size = 4GB; ParentPath = $(if ($path -like '*.avhdx') { '/v/a.vhdx' }) } }
function Get-CimInstance { @{ BIOSGUID = '{01020304-0506-4708-0809-0A0B0C0D0E0B}' } }
function Get-VMFirmware { @{ SecureBoot = 'On' } }
function Get-VMSecurity { @{ TpmEnabled = $true } }
