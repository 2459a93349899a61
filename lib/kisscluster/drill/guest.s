# The drill's guest, a boot sector. Its disk's second sector holds two counters of 32 bits: writes, and boots.
# It begins a write only after the last one was acknowledged, 18 times a second.
# guest.py holds the result of:
#   as --32 guest.s -o guest.o && ld -m elf_i386 -Ttext 0x7c00 --oformat binary guest.o -o guest.bin
.code16
.globl _start
_start:
  xor %ax,%ax
  mov %ax,%ds
  mov %ax,%ss
  mov $0x7c00,%sp
  mov %dl,drive
read:
  mov $0x4200,%ax
  call disk
  jc read
  incl 0x8004
count:
  incl 0x8000
write:
  mov $0x4300,%ax
  call disk
  jc write
  sti
  hlt                      # until the next timer tick
  jmp count
disk:
  mov $packet,%si
  movb $1,2(%si)           # after an error the BIOS has changed the number of sectors
  mov drive,%dl
  int $0x13
  ret
drive: .byte 0
packet: .word 16, 1, 0x8000, 0, 1, 0, 0, 0    # one sector, at 0000:8000, block 1
