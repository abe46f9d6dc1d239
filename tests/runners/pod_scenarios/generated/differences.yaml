# The differences in generated pods that are no faults. The format is that of ../differences.yaml.

- reason: Addresses of pods and Services differ in each run.
  both: '10\.(?!96\.0\.10\b)\d+\.\d+\.\d+'
  replacement: ADDRESS
- reason: The directory with a volume's files has a new name in each run.
  both: '\.\.\d{4}(_\d\d){5}\.\d+'
  replacement: ..VERSION
- reason: The numbers of processes differ in each run.
  both: '^/proc/\d+'
  replacement: /proc/self
- reason: We are a later release.
  both: '(kube-probe|kube-lifecycle)/[\d.]+'
  replacement: '\1'
- reason: Messages have other words.
  both: '(?s)^(no start: \w+).*'
  replacement: '\1'
- reason: A security restriction (docs/security.md) disables device files and setuid programs in volumes in memory.
  ours: '^(mount /v/\S+ r[ow]),nosuid,nodev'
  replacement: '\1'
- reason: Volumes that the kubelet writes have the limits of docs/security.md instead of a size.
  both: '^(mount /v/\S+ ro,.*)size=\w+'
  replacement: '\1'
- reason: By a flaw, upstream shows two annotations of its own bookkeeping, which the pod in the API does not have.
  upstream: ':kubernetes\.io/config\.(seen|source)='
- reason: By a flaw, upstream sends the fragment of a path in the Referer, which RFC 9110 §10.1.3 forbids.
  upstream: '(Referer: \S+)#part'
  replacement: '\1'
- reason: >-
    By a flaw, upstream cannot start these pods: in a Secret or ConfigMap, it creates no mount point if the outer path is
    relative (102), and a directory as the mount point of a file (166). We start them.
  scenarios: ["102", "166"]
  upstream: '^no start'
- reason: The same.
  scenarios: ["102", "166"]
  ours: '^(?!no start|the pod has timed out)'
