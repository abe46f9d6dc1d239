# Commands for users and developers. All can be run at any time and repeated. `make` lists them.

PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
LAB_PACKAGES := e2fsprogs systemd-container iproute2 nftables openssh-client
# Programs that the tests need: upstream's etcd, containerd, packet captures and others.
TEST_PACKAGES := $(LAB_PACKAGES) mmdebstrap debian-archive-keyring age etcd-server etcd-client containerd docker.io runc containernetworking-plugins iptables conntrack curl openssl tcpdump patch git \
	btrfs-progs busybox-static skopeo qemu-utils nginx libnginx-mod-http-lua libnginx-mod-stream chromium wireguard-tools wireguard-go
BENCH_PACKAGES := $(LAB_PACKAGES) etcd-server nghttp2-client wrk conntrack nginx libnginx-mod-http-lua libnginx-mod-stream
LIBVIRT_PACKAGES := e2fsprogs iproute2 openssh-client qemu-system-x86 qemu-utils libvirt-daemon-system libvirt-daemon-driver-qemu libvirt-clients dnsmasq-base iptables
VM_PACKAGES := $(LIBVIRT_PACKAGES) vagrant vagrant-libvirt
VM_TEST_PACKAGES := $(VM_PACKAGES) qemu-system-arm qemu-efi-aarch64 ovmf fence-agents bindfs
CLUSTER_FILE := $(or $(KFS_LAB_FILE),inventories/lab.yaml)
# What `make lab` installs for each provider. Docker and Podman need nothing.
NAMED_PROVIDER := $(or $(LAB_PROVIDER),$(shell sed -n 's/^provider: *\([a-z]*\).*/\1/p' "$(CLUSTER_FILE)"))
DETECT_PROVIDER := $(PYTHON) -I k8sfromscratch/provisioning/providers/detection.py
PROVIDER = $(or $(NAMED_PROVIDER),$(shell $(DETECT_PROVIDER) 2>/dev/null))
PACKAGES_nspawn := $(LAB_PACKAGES)
PACKAGES_libvirt := $(LIBVIRT_PACKAGES)
PACKAGES_vagrant := $(VM_PACKAGES)
TARGETS_libvirt := libvirt-python
# Directory for downloaded kubectl and helm, used if they are not installed.
export PATH := $(PATH):$(CURDIR)/.cache/bin
# Tests start hundreds of Python processes. They start in half the time if Python keeps compiled modules.
unexport PYTHONDONTWRITEBYTECODE
# More workers than cores, because many tests wait for other processes.
PYTEST := $(BIN)/python -m pytest --dist=loadfile --no-loadscope-reorder
# pytest rewrites the assertions in each package whose plugin it finds by itself. For ours, this takes 9 s.
PLUGINS := --disable-plugin-autoload -p xdist -p timeout -p hypothesispytest -p k8sfromscratch.tools.testing.plugin
# Tests run `make` themselves, which must not get the options of this run.
WITHOUT_MAKE := env -u MAKEFLAGS -u MFLAGS
LOCK := $(BIN)/uv pip compile pyproject.toml --extra node --extra docker --universal --python-version 3.11 \
	--generate-hashes --no-annotate --quiet --custom-compile-command 'make lock'
# Each target names the parts of the Python environment that it needs. A file in .venv marks an installed part.
parts = $(addprefix $(VENV)/has-,$(1))
EXTRAS := node provisioner
GROUPS := browser check clients docs format release test
FOR_LABS := $(call parts,provisioner)
FOR_TESTS := $(call parts,$(EXTRAS) test bytecode)
INSTALL := $(BIN)/python scripts/install_packages.py
INSTALL_LOCKED := $(INSTALL) --constraints development.lock --require-hashes
HAS_VENV := $(PYTHON) -c 'import ensurepip, venv' 2>/dev/null
IS_ROOT := $(shell [ "$$(id -u)" = 0 ] && echo yes)

.DEFAULT_GOAL := help
.PHONY: help venv lock schemas console clients libvirt-python lab-packages lab-tools tools up lab lab-down test test-lowest e2e-packages e2e-tools e2e e2e-programs e2e-lab check fix box long-test-tools nightly soak apps published conformance bench pages docs version gate release

help: ## list these commands
	@sed -n 's/^\([a-z0-9-]*\):.*## \(.*\)/\1\t\2/p' Makefile | expand -t 12

venv: $(VENV)/ready ## create the Python environment for development in .venv, and build the web console
	@$(BIN)/python scripts/build_console.py || echo "All commands except kfs console work without it." >&2

$(VENV)/ready: $(call parts,base $(EXTRAS) $(GROUPS) bytecode)
	@touch $@

$(call parts,uv): development.lock
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11))' || { echo "Python 3.11 or later is needed; set PYTHON=..." >&2; exit 1; }
	@$(HAS_VENV) || scripts/system-packages python3-venv
	@echo "Creating the Python environment in $(VENV)"
	@[ -x $(BIN)/python ] || $(PYTHON) -m venv --without-pip $(VENV)
	@$(INSTALL) --uv
	@touch $@

$(call parts,project): pyproject.toml hatch_build.py k8sfromscratch/__init__.py $(wildcard proto/*.proto) | $(call parts,uv)
	@echo "Installing this package"
	@$(INSTALL) --no-deps --reinstall-package k8sfromscratch --editable .
	@touch $@

$(call parts,base $(EXTRAS)): $(call parts,%): pyproject.toml development.lock | $(call parts,project)
	@echo "Installing Python packages: $*"
	@$(INSTALL_LOCKED) --requirements pyproject.toml $(addprefix --extra=,$(filter-out base,$*))
	@touch $@

$(call parts,$(GROUPS)): $(call parts,%): pyproject.toml development.lock | $(call parts,uv)
	@echo "Installing Python packages: $*"
	@$(INSTALL_LOCKED) --group=$* --compile-bytecode
	@touch $@

# `kfs` compiles the few modules that it uses. Plain pyinfra stores none, and neither can a user who does not own .venv.
$(call parts,bytecode): $(call parts,provisioner)
	@$(BIN)/python -m compileall -q --workers 0 $(VENV)/lib
	@touch $@

# The nodes get the releases with which the tests run.
lock: $(call parts,uv) ## pin new dependencies of pyproject.toml; UPGRADE=all, images or NAME also raises existing pins
	@for name in $(filter-out all images,$(UPGRADE)); do grep -qi "^$$name==" development.lock || \
		{ echo "development.lock has no package $$name. For Debian's packages, use UPGRADE=images" >&2; exit 1; }; done
	@$(LOCK) --extra provisioner $(addprefix --group=,$(GROUPS) lock) --output-file development.lock \
		$(if $(filter all,$(UPGRADE)),--upgrade,$(UPGRADE:%=--upgrade-package %))
	@$(LOCK) --constraints development.lock --output-file k8sfromscratch/nodes.lock
	$(if $(filter all images,$(UPGRADE)),@$(MAKE) --no-print-directory --silent $(FOR_LABS))
	$(if $(filter all images,$(UPGRADE)),@$(BIN)/python scripts/lock_images.py)

schemas: $(call parts,uv) ## pack upstream's schemas for KUBERNETES_VERSION and compile proto/, if `make venv` has not done it
	@$(INSTALL) --upgrade --target .cache/schemas \
		$$(sed -n 's/^requires = \[\(.*\)\]$$/\1/p' pyproject.toml | tr -d '",')
	@PYTHONPATH=$(CURDIR)/.cache/schemas $(BIN)/python hatch_build.py

console: $(call parts,uv) ## build the web console; downloads Node.js if it is not installed
	@$(BIN)/python scripts/build_console.py

clients: $(FOR_LABS) # download kubectl and helm for the tests, unless they are installed
	@$(BIN)/python -m tests.support.programs.clients

libvirt-python: $(FOR_LABS) # install the Python bindings that the libvirt provider needs
	@scripts/libvirt-python $(BIN)/python

lab-packages:
	@scripts/system-packages $(PACKAGES_$(PROVIDER))

# The two installations run at the same time, unless the Python environment needs a system package itself.
lab-tools:
	$(if $(NAMED_PROVIDER),,@$(DETECT_PROVIDER) >/dev/null)
	$(if $(wildcard $(call parts,uv)),,@$(HAS_VENV) || scripts/system-packages python3-venv $(PACKAGES_$(PROVIDER)))
	@$(MAKE) --no-print-directory --silent --jobs=2 lab-packages $(FOR_LABS)
	$(if $(TARGETS_$(NAMED_PROVIDER)),@$(MAKE) --no-print-directory --silent $(TARGETS_$(NAMED_PROVIDER)))

tools: lab-tools ## install what the lab's provider needs, and pyinfra in .venv
	@$(MAKE) --no-print-directory --silent $(call parts,bytecode)

# Its guide continues with `kfs up --runtime native`, which needs the extra `node`.
up: $(call parts,node) ## run a cluster in this process, with simulated nodes, until Ctrl-C
	@exec $(BIN)/kfs up

lab: lab-tools ## create or change a local cluster; PRUNE=yes agrees to remove what has left its settings
	@exec env KFS_PARENT_PID=$$PPID $(BIN)/kfs cluster apply --file "$(CLUSTER_FILE)" $(if $(filter yes,$(PRUNE)),--prune) $(if $(filter yes,$(DISCARD_VOLUMES)),--discard-volumes)

lab-down: $(FOR_LABS) ## remove the local cluster with its machines, bridge and firewall rules
	@$(BIN)/kfs cluster destroy --file "$(CLUSTER_FILE)" --yes --if-exists

test: $(FOR_TESTS) ## run the tests of all components; needs only Python
	$(PYTEST) $(PLUGINS) tests/fast --numprocesses=3 $(TEST_FLAGS)

# The tools of the tests keep their pins.
test-lowest: LOWEST := .cache/lowest
test-lowest: ## run `make test` with the lowest releases that pyproject.toml allows
	@$(MAKE) --no-print-directory VENV=$(LOWEST) $(FOR_TESTS:$(VENV)/%=$(LOWEST)/%)
	@$(LOWEST)/bin/python scripts/install_packages.py --upgrade --resolution lowest-direct --only-binary :all: \
		--requirement pyproject.toml --extra node --extra provisioner --extra docker
	@$(MAKE) --no-print-directory VENV=$(LOWEST) test

e2e-packages: # install the programs that `make e2e` needs
	@[ -n "$(IS_ROOT)" ] || { echo "These tests need root for containers and machines. Run: sudo make e2e" >&2; exit 1; }
	@scripts/system-packages $(TEST_PACKAGES) $(VM_TEST_PACKAGES)

# The tests of the documentation run `make venv`, which must not change the environment while other tests run.
e2e-tools: e2e-packages $(VENV)/ready clients console
	@$(MAKE) --no-print-directory libvirt-python

# The lab's tests mostly wait for the cluster, so the other tests run meanwhile. Each half prints its output at its end.
e2e: e2e-tools ## run the tests with real programs and a lab; needs root and Node.js 20
	@$(MAKE) --no-print-directory --jobs=2 --keep-going --output-sync=recurse e2e-programs e2e-lab

e2e-programs:
	@cd console && npm test --silent
	$(WITHOUT_MAKE) $(PYTEST) tests/real --ignore=tests/real/provisioner/lab --numprocesses=4 $(TEST_FLAGS)

e2e-lab:
	@$(MAKE) --no-print-directory lab
	$(WITHOUT_MAKE) $(BIN)/python -m pytest tests/real/provisioner/lab $(TEST_FLAGS)

# mypy reads the types of all packages that the benchmarks and scripts import.
check: $(FOR_TESTS) $(call parts,browser check clients format) ## check format, lint, types, layers and conventions
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/mypy
	$(BIN)/lint-imports
	$(WITHOUT_MAKE) $(BIN)/python -m pytest --quiet --numprocesses=2 tests/repo

fix: $(call parts,format) ## format the code and fix lint errors
	$(BIN)/ruff check --fix .
	$(BIN)/ruff format .

pages: $(FOR_TESTS) ## write the generated tables of the documentation again, without a measurement
	@$(BIN)/python -m scripts.generate_pages
	@$(BIN)/python -m tests.support.recorded.page
	@PYTHONPATH=benchmarks $(BIN)/python -m reporting.page --text-only

docs: $(call parts,$(EXTRAS) docs) ## build the documentation in build/docs; warnings, such as broken links, are errors
	$(BIN)/python -m sphinx -W --keep-going --quiet -c docs . build/docs

box: $(FOR_LABS) ## build a box for Vagrant, if none can be downloaded
	@scripts/system-packages $(VM_PACKAGES)
	@$(BIN)/kfs cluster box

long-test-tools: $(VENV)/ready clients console # install what the gate, `make nightly` and `make soak` need
	@scripts/system-packages $(TEST_PACKAGES) $(VM_TEST_PACKAGES) fdisk mtools patchelf postgresql-client qemu-user-static podman netavark aardvark-dns
	@$(MAKE) --no-print-directory libvirt-python

nightly: long-test-tools ## run the tests on virtual machines, or the group PART=pools; report in .nightly
	@$(BIN)/python -m tests.runners.nightly $(PART)

soak: long-test-tools ## search for faults with today's part of the long tests, or with PART=labs; report in .soak
	@$(BIN)/python -m tests.runners.soak $(PART)

apps: $(FOR_TESTS) clients lab ## run real applications on the lab, and write docs/applications.md; needs micromamba and npm
	@$(BIN)/python -m pytest tests/release/applications --verbose --timeout=1800 $(TEST_FLAGS); status=$$?; \
		$(BIN)/python -m tests.runners.applications_page && exit $$status

published: $(FOR_TESTS) clients ## run Cilium, Calico, cert-manager and others from their publishers' files; needs FILES=folder
	@[ -d "$(FILES)" ] || { echo "Set FILES to a folder with their manifests and charts: see tests/runners/published/conftest.py" >&2; exit 1; }
	KFS_PUBLISHED="$(FILES)" $(BIN)/python -m pytest tests/runners/published --verbose --timeout=3600 $(TEST_FLAGS)

conformance: $(FOR_TESTS) ## run upstream's end-to-end tests on the lab, and write docs/conformance.md; needs SUITE=folder
	@[ -d "$(SUITE)" ] || { echo "Set SUITE to a folder with upstream's programs: see docs/contributing/nightly.md" >&2; exit 1; }
	@$(BIN)/python -m tests.runners.conformance "$(SUITE)" $(E2E_FLAGS)

# Only the plots need matplotlib, so it stays outside of the environment that is measured.
bench: $(FOR_TESTS) $(call parts,browser) clients ## measure what this commit has no results for, or ONLY="etcd dns", and write docs/benchmarks.md; needs root
	@[ -n "$(IS_ROOT)" ] || { echo "The benchmarks need root for their labs. Run: sudo env \"PATH=\$$PATH\" make bench" >&2; exit 1; }
	@scripts/system-packages $(BENCH_PACKAGES)
	@$(INSTALL) --target .cache/plots matplotlib==3.11.2
	@PYTHONPATH=$(CURDIR):$(CURDIR)/benchmarks $(BIN)/python -m reporting.run $(ONLY); status=$$?; \
		PYTHONPATH=benchmarks:.cache/plots $(BIN)/python -m reporting.page && exit $$status

version: $(call parts,release) ## commit the next version, or VERSION=0.37.4, with its section of the changelog
	@$(BIN)/python scripts/release.py version $(VERSION)

gate: $(FOR_LABS) $(call parts,release) ## test the last commit in a fresh clone, as a release requires; needs root; report in .gate
	@$(BIN)/python -m tests.runners.gate

release: $(call parts,release) ## build and tag the commit of `make version` if it has passed the gate; the files are in dist
	@$(BIN)/python scripts/release.py tag
