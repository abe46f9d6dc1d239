"""Settings that make a machine without KVM faster. The figures are those of QEMU 7.2."""

SLOW_CPU_FEATURES = ("erms", "smap", "la57", "pku", "pks", "mpx")
"""The guest gets all other features of an amd64 processor, and so still runs programs for x86-64-v3.

With `erms`, the kernel and the C library copy with `rep movsb`, which QEMU runs byte by byte. The others add work
to each system call or page fault. Without them, a machine boots and unpacks an archive in 70 % of the time.
"""

CPU = ",".join(("max", *(f"{feature}=off" for feature in SLOW_CPU_FEATURES)))
"""The value of QEMU's option `-cpu`."""

KERNEL_OPTIONS = (
    "norandmaps highres=off tsc=reliable mitigations=off"
    " rcutree.jiffies_till_first_fqs=50 rcutree.jiffies_till_next_fqs=50 rcupdate.rcu_expedited=1 preempt=none"
    " init_on_alloc=0 hardened_usercopy=off randomize_kstack_offset=off cryptomgr.notests"
)
"""`norandmaps` loads programs at fixed addresses, so that QEMU reuses their translated code: a small program starts four times
as fast. `highres=off` rounds timers up to the kernel's tick. Programs in Go wake a thread every 20 µs while system calls are
slow, which is always here: containerd then unpacks an image in 91 s instead of 152 s. `tsc=reliable` keeps the
kernel from changing to a slower clock when the host is busy. `mitigations=off` omits the defenses against speculative execution.
The second line wakes the kernel's threads less often, and the third omits checks. Together, they save about 5 %.
"""

SCHEDULER_SERVICE = """[Unit]
Description=Switch less often between processes
DefaultDependencies=no
ConditionVirtualization=qemu
ConditionPathExists=/sys/kernel/debug/sched/latency_ns
After=sys-kernel-debug.mount

[Service]
Type=oneshot
WorkingDirectory=/sys/kernel/debug/sched
ExecStart=sh -c 'echo 100000000 >latency_ns; echo 30000000 >min_granularity_ns; echo 40000000 >wakeup_granularity_ns'

[Install]
WantedBy=sysinit.target
"""
"""QEMU forgets its addresses of pages and code at each switch. With these longer time slices, three Python programs that
start together need a fifth less time. systemd reports `qemu` only without KVM. Linux 6.6 no longer has these files.
"""
