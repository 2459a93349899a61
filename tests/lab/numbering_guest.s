# A guest of one sector: writes numbered blocks all over its virtio disk, eight at a time, and reports each flush.
# Symbols: blocks, stride, ticks. At its boot it draws its first number. Number N goes to the block
# 1 + N * stride % blocks, which is filled with pairs of the first number and N.
# After a flush it prints the first and the next number in hexadecimal, and a dot. It stops at a disk error.
.code16
.globl _start
.set QUEUE, 0x10000        # a legacy virtqueue of 256 to 1024 entries, in memory that is still zero; fs points there
.set AVAILABLE, 0          # its two rings follow at gs
.set USED, 0x1000
.set HEADERS, 0x4000       # of eight writes and the flush; each is followed by its status
.set FLUSH, HEADERS + 8 * 32
.set DATA, 0x8000
_start:
  xor %ax,%ax
  mov %ax,%ds
  mov %ax,%es
  mov %ax,%ss
  mov $0x7c00,%sp
  cld
  sti
  rdtsc
  shr $2,%eax
  mov %eax,first
  mov %eax,next

  mov $0xb102,%ax          # BIOS: find the PCI device
  mov $0x1001,%cx
  mov $0x1af4,%dx
  xor %si,%si
  int $0x1a
  mov $0xb109,%ax          # and its ports
  mov $0x10,%di
  int $0x1a
  and $0xfc,%cl
  mov %cx,%bp
  lea 18(%bp),%dx          # reset
  xor %al,%al
  out %al,%dx
  lea 4(%bp),%dx           # without the feature FLUSH, QEMU would flush after each write
  mov $0x200,%eax
  out %eax,%dx
  lea 8(%bp),%dx
  mov $QUEUE >> 12,%ax
  out %eax,%dx
  lea 18(%bp),%dx          # ready
  mov $7,%al
  out %al,%dx
  lea 12(%bp),%dx
  in %dx,%ax
  add %ax,mask
  mov $QUEUE >> 4,%cx
  mov %cx,%fs
  add %cx,%ax
  mov %ax,%gs
  incw %gs:AVAILABLE       # no interrupts

round:
  mov $HEADERS,%si
  mov $DATA,%di
  xor %bx,%bx
write:
  movb $1,(%si)
  mov $stride,%eax
  mull next
  mov $blocks,%ecx
  div %ecx
  inc %edx
  shl $3,%edx
  mov %edx,8(%si)
  call header
  mov %di,%ax
  mov $4096,%cx
  call descriptor
  mov $512,%cx
fill:
  mov first,%eax
  stosl
  mov next,%eax
  stosl
  loop fill
  call status
  incl next
  cmp $FLUSH,%si
  jne write
  call complete
  mov $ticks,%cx           # meanwhile the writes are not flushed
rest:
  hlt
  loop rest
  movb $4,(%si)
  call header
  call status
  call complete
check:
  sub $32,%si
  cmpb $0,16(%si)
  jne stop
  cmp $HEADERS,%si
  jne check
  mov $0x3f8,%dx
  mov first,%ebx
  call print
  mov next,%ebx
  call print
  mov $'.',%al
  out %al,%dx
  jmp round
stop:
  hlt
  jmp stop

header:                    # begin the request at si, with the descriptor at bx
  mov %bx,%ax
  shr $4,%ax
  movzwl queued,%ecx
  and mask,%cx
  mov %ax,%gs:AVAILABLE + 4(,%ecx,2)
  incw queued
  mov %si,%ax
  mov $16,%cx
descriptor:                # cx bytes at ax; another descriptor follows
  mov %ax,%fs:(%bx)
  mov %cx,%fs:8(%bx)
  movb $1,%fs:12(%bx)
  add $16,%bx
  mov %bx,%ax
  shr $4,%ax
  mov %al,%fs:-2(%bx)
  ret
status:                    # end the request
  lea 16(%si),%ax
  mov $1,%cx
  call descriptor
  movb $2,%fs:-4(%bx)
  add $32,%si
  ret
complete:                  # hand the requests over, and wait for all of them
  mov queued,%cx
  mov %cx,%gs:AVAILABLE + 2
  lea 16(%bp),%dx
  xor %ax,%ax
  out %ax,%dx
busy:
  hlt
  cmp %cx,%gs:USED + 2
  jne busy
  ret
print:                     # ebx
  mov $8,%cx
digit:
  rol $4,%ebx
  mov %bl,%al
  and $15,%al
  add $'0',%al
  cmp $'9',%al
  jbe send
  add $'a' - '9' - 1,%al
send:
  out %al,%dx
  loop digit
  ret
first: .long 0
next: .long 0
queued: .word 0
mask: .word -1
.org 510
.word 0xaa55
