# The source of appendix/tests.md: run `make pages` after a change. After a release, copy the counts from the logs of
# its gate. Links are relative to that page.
release: 0.37.3
commit: 7cba7985
machine: Debian 12 with two cores and without KVM
gate:
- tests: checks and fast tests
  passed: 12200
  failed: 0
  shows: Each rule of the API, the components and the provisioner works, and so does each step that protects data.
- tests: real programs
  passed: 2003
  failed: 0
  shows: kubectl, Helm, the Python clients, etcdctl and containerd work with our components.
- tests: a lab
  passed: 109
  failed: 0
  shows: A new cluster runs pods, Services, Ingresses and volumes. Its backup, restore, upgrade and rollback work.
- tests: the console and the examples
  passed: 107
  failed: 0
  shows: The console works in a browser, and the tests of each example pass.
- tests: the wheel
  passed: 4
  failed: 0
  shows: It contains all files, is the same in each build, and runs a Deployment in a new environment.
- tests: upgrades
  passed: 3
  failed: 0
  shows: A cluster of the last release upgrades and rolls back. It loses no write, no pod and no request to a Service.
    Clusters, backups and snapshots of each stored format open whole.
- tests: restores
  passed: 4
  failed: 0
  shows: A deleted namespace, and the database of a lost machine, return with all rows of their backup.
- tests: '[applications](../applications.md)'
  passed: 19
  failed: 0
  shows: Programs such as Argo CD, Patroni and Traefik do their tasks on three masters.
- tests: Vagrant
  passed: 14
  failed: 0
  shows: '`vagrant up` creates a working cluster of two virtual machines.'
fuzzing:
- input: valid and invalid requests from our OpenAPI documents, without watches, logs, proxies and streams
  method: schemathesis, over TLS against `kfs up`
  test: '`tests/search/cluster/fuzz/test_fuzz_openapi.py`'
  amount: every 7th operation of 19 groups, up to 8 requests each
- input: JSON, merge, strategic and apply patches with wrong values and misplaced directives
  method: Hypothesis
  test: '`tests/search/cluster/fuzz/test_fuzz_patches.py`'
  amount: 300 patches
- input: label and field selectors; lists and deletions must accept the same ones and select the same objects
  method: Hypothesis
  test: '`tests/search/cluster/fuzz/test_fuzz_patches.py`'
  amount: 300 pairs
- input: any JSON with any content type and any query
  method: Hypothesis
  test: '`tests/fast/cluster/components/apiserver/test_bad_input.py`'
  amount: 50 requests; 400 with `KFS_FUZZ=all`
- input: malformed JSON, deep nesting, duplicate keys, NaN, huge numbers, wrong types, unusual paths, methods and media
    types
  method: tables
  test: '`tests/fast/cluster/components/apiserver/test_bad_input.py`, `tests/fast/cluster/api/schema/test_schema_decode.py`'
  amount: all
- input: bodies that are too large, too slow or incomplete; clients that do not read; broken chunks and headers; invalid
    upgrades
  method: raw sockets
  test: '`tests/fast/cluster/component_base/http/test_server.py`'
  amount: all
- input: malformed and random protobuf bodies
  method: tables, Hypothesis
  test: '`tests/fast/cluster/api/encoding/test_protobuf_body.py`'
  amount: all
- input: patches and selectors as functions
  method: Hypothesis, against their laws
  test: '`tests/fast/cluster/core/patch`, `tests/fast/cluster/api/selectors`'
  amount: all
