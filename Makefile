# `make help` lists the targets. They first install the packages that are missing, which needs root.

PYTHON  = /usr/bin/python3
PYTEST  = MAKEFLAGS= $(PYTHON) -m pytest
VENV    = build/venv
DEB_DIR = build/deb
SECONDS = 600
CUTS    = 60
# for `make repository`; exported, so that the shell gets them with blanks and quotes
export KEY =
export DEB =
export REPOSITORY = build/repository

version  = $(shell sed -n '1s/.*(\(.*\)).*/\1/p' debian/changelog)
sources  = CHANGELOG.md CONTRIBUTING.md COPYING Makefile README.md SECURITY.md \
           ansible bin completions debian docs drbd etc lib libexec man setup.py systemd
# runs a module of tests/ as a program
module   = PYTHONPATH=lib:. $(PYTHON) -m
selection = $(if $(PART),--part $(PART)) $(if $(AFRESH),--afresh)

export PATH := $(PATH):/usr/sbin:/sbin
# each pytest would compile all tests again
unexport PYTHONDONTWRITEBYTECODE

.PHONY: help deps deps-lab deps-test test test-long worlds rare scenarios scenarios-page mutants golden search life cuts demo bench deb repository clean

help:        ## list the targets
	@sed -n 's/^\([a-z-]*\):.*## /make \1\t/p' Makefile | expand -t 21

deps: deps-lab ## install what all tests need, from Debian and PyPI; the lists are in tests/packages
	@tests/packages/install worlds bench

deps-lab: deps-test ## the same without the kernel that `make worlds` needs
	@tests/packages/install deb demo test-long

# the copy of the list records what the venv has
deps-test:
	@tests/packages/install test
	@cmp -s tests/packages/pypi $(VENV)/pypi || { echo "Installing the linters in $(VENV)" && $(PYTHON) -m venv $(VENV) && \
		$(VENV)/bin/pip install --quiet --disable-pip-version-check -r tests/packages/pypi && cp tests/packages/pypi $(VENV); }

test: deps-test      ## after each change: linters, decisions, commands, the released interface, the main simulated faults
	$(PYTEST) --quiet --numprocesses=auto --maxprocesses=8 --dist=loadfile

test-long: deps-lab  ## the slower tests, real faults on containers, and KVM on the real DRBD
	@$(module) tests.runner long

worlds: deps         ## before a release, for its changes; takes hours. PART=NAME or all selects parts, AFRESH=1 repeats what has passed
	@$(module) tests.runner worlds $(selection)

rare: deps           ## the rare cases that `make worlds` leaves out, with the same options
	@$(module) tests.runner rare $(selection)

scenarios: deps-test  ## run every scenario in the simulator
	$(PYTEST) tests/scenario/test_simulator.py tests/scenario/test_notifications.py

scenarios-page: deps-test ## list all scenarios in build/scenarios.md
	$(module) tests.scenario.failures --all

mutants: deps-test    ## remove each safety rule in turn, and check that a test fails
	$(PYTEST) tests/scenario/test_mutants.py

golden: deps-test     ## rewrite the scenarios' timelines and docs/dev/failures.md; read the diff before you commit
	$(module) tests.scenario.golden
	$(module) tests.scenario.failures

search: deps-test     ## simulate random faults for SECONDS=600, from SEED=1, and check the safety rules
	$(module) tests.scenario.search --seconds $(SECONDS) $(if $(SEED),--seed $(SEED))

life: deps-lab       ## play random lives of a site for SECONDS=600, from SEED=NUMBER, and check its backups and disks
	$(module) tests.life --seconds $(SECONDS) $(if $(SEED),--seed $(SEED))

cuts: deps-lab       ## cut the power of virtual nodes CUTS=60 times, by SEED=NUMBER, and check every block
	$(module) tests.cuts --cuts $(CUTS) $(if $(SEED),--seed $(SEED))

demo:               ## cut the power of a node, and watch its guest boot on the peer
	@tests/demo/run

bench: deps-lab      ## before a release: check the README's figures for one guest, in an hour; docs/dev/benchmarks.md has more, for PART=NAME
	@tests/packages/install bench
	$(module) tests.bench $(PART)

# builds from a copy, so that the checkout stays clean, and with Debian's Python even if a venv is active
deb:         ## build the Debian package in build/deb; kisscluster.deb is always the last one built
	@test ! -d tests/packages || tests/packages/install deb
	rm -rf "$(DEB_DIR)/src"
	mkdir -p "$(DEB_DIR)/src"
	tar -c --exclude=__pycache__ --exclude='*.egg-info' $(sources) | tar -x -C "$(DEB_DIR)/src"
	cd "$(DEB_DIR)/src" && PATH=/usr/sbin:/usr/bin:/sbin:/bin dpkg-buildpackage --build=binary --no-sign --ignore-builtin-builddeps
	ln -f "$(DEB_DIR)/kisscluster_$(version)_all.deb" "$(DEB_DIR)/kisscluster.deb"
	@echo "$(DEB_DIR)/kisscluster_$(version)_all.deb"

# the first line refuses a wrong key before the build
repository:  ## add the package to the apt repository REPOSITORY=build/repository, signed with gpg's KEY=NAME
	@debian/make-repository "$$KEY" "$$REPOSITORY"
	$(if $(DEB),,$(MAKE) deb)
	@debian/make-repository "$$KEY" "$$REPOSITORY" "$${DEB:-$(DEB_DIR)/kisscluster_$(version)_all.deb}"

# the repository's older versions cannot be built again from this checkout
clean:       ## remove build/, including the cached laboratory systems, but not build/repository
	test ! -d build || find build/ -mindepth 1 -maxdepth 1 ! -name repository -exec rm -rf {} +
