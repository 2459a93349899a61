# A guest of one sector with `nic = rtl8139`: it answers each ping to its MAC address, with that ping's VLAN tag, if any.
# It looks at each timer tick, and prints a dot on COM1 at every eighth.
.code16
.globl _start
.set RING, 0x8000          # 8 KiB, and room for a frame that runs over their end
_start:
  xor %ax,%ax
  mov %ax,%ds
  mov %ax,%es
  mov %ax,%ss
  mov $0x7c00,%sp
  cld
  sti
  mov $0xb102,%ax          # BIOS: find the PCI device
  mov $0x8139,%cx
  mov $0x10ec,%dx
  xor %si,%si
  int $0x1a
  mov $0xb10b,%ax          # let it use ports and memory
  mov $4,%di
  mov $5,%cl
  int $0x1a
  mov $0xb109,%ax          # its first port
  mov $0x10,%di
  int $0x1a
  and $0xfffc,%cx
  mov %cx,%bp
  lea 0x30(%bp),%dx
  mov $RING,%eax
  out %eax,%dx
  lea 0x37(%bp),%dx        # receive and transmit
  mov $0x0c,%al
  out %al,%dx
  lea 0x44(%bp),%dx        # only frames to this card, each in one piece
  mov $0x82,%eax
  out %eax,%dx
  mov %bp,%dx              # a broadcast, so that the bridges learn where the guest is
  in %dx,%eax
  mov %eax,hello+6
  lea 4(%bp),%dx
  in %dx,%ax
  mov %ax,hello+10
  mov $hello,%si
  mov $60,%cx
  call send
tick:
  hlt
  testb $7,0x46c
  jnz look
  mov $0x3f8,%dx
  mov $'.',%al
  out %al,%dx
look:
  lea 0x37(%bp),%dx
  in %dx,%al
  test $1,%al              # the ring is empty
  jnz tick
  mov offset,%si
  add $RING+4,%si
  mov -2(%si),%cx          # the length, with the checksum
  lea 12(%si),%di
  cmpw $0x0081,(%di)
  jne untagged
  add $4,%di
untagged:
  cmpw $0x0008,(%di)       # IPv4
  jne next
  cmpb $1,11(%di)          # ICMP
  jne next
  cmpb $8,22(%di)          # echo request
  jne next
  movb $0,22(%di)
  addw $8,24(%di)
  adcw $0,24(%di)
  mov 14(%di),%eax         # swap the addresses
  xchg %eax,18(%di)
  mov %eax,14(%di)
  mov (%si),%eax
  xchg %eax,6(%si)
  mov %eax,(%si)
  mov 4(%si),%ax
  xchg %ax,10(%si)
  mov %ax,4(%si)
  sub $4,%cx
  call send
next:
  mov -2(%si),%ax
  add offset,%ax
  add $7,%ax
  and $0x1ffc,%ax
  mov %ax,offset
  sub $16,%ax              # as the card expects it
  lea 0x38(%bp),%dx
  out %ax,%dx
  jmp look
send:                      # cx bytes at si, by the next of four descriptors
  mov descriptor,%di
  lea 0x20(%bp,%di),%dx
  movzwl %si,%eax
  out %eax,%dx
  lea 0x10(%bp,%di),%dx
  movzwl %cx,%eax
  out %eax,%dx
  addw $4,descriptor
  andw $12,descriptor
  ret
offset: .word 0
descriptor: .word 0
hello: .fill 6,1,0xff
  .fill 6,1,0
  .byte 0x88,0xb5          # a type for experiments
.org 510
.word 0xaa55
