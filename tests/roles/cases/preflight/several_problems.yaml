about: all problems are reported together
groups: [masters]
data: {swap: refuse}
facts:
  ReadMachineFacts: {swap: true, memory_mb: 700}
refuses: "memory is 700 MB: at least 900 MB are needed; swap is on: run `swapoff --all` and remove it from /etc/fstab"
