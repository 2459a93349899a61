# `make help` lists the targets. The test targets first install their dependencies, which needs root.

PYTHON  = /usr/bin/python3
PYTEST  = MAKEFLAGS= $(PYTHON) -m pytest
VENV    = build/venv
RUFF    = 0.12.7
MYPY    = 1.17.1
# the versions in Debian 13
ANSIBLE = 2.19.4
ANSIBLE_LINT = 25.2.1
MITOGEN = 0.3.54
SUDO    = $(if $(filter 0,$(shell id -u)),,sudo)
DEB_DIR = build/deb
DEPS    = build/deps.stamp
SECONDS = 600
CUTS    = 60
# for `make repository`; exported, so that the shell gets them with blanks and quotes
export KEY =
export DEB =
export REPOSITORY = build/repository

packages = $(shell cat tests/packages tests/demo/packages)
version  = $(shell sed -n '1s/.*(\(.*\)).*/\1/p' debian/changelog)
sources  = CHANGELOG.md CONTRIBUTING.md COPYING Makefile README.md SECURITY.md \
           ansible bin completions debian docs drbd etc lib libexec man setup.py systemd
# runs a module of tests/ as a program
module   = PYTHONPATH=lib:. $(PYTHON) -m

export PATH := $(CURDIR)/$(VENV)/bin:$(PATH):/usr/sbin:/sbin
export PYTHONDONTWRITEBYTECODE = 1

.PHONY: help deps test test-long worlds scenarios scenarios-page mutants golden search life cuts demo bench deb repository clean

help:        ## list the targets
	@sed -n 's/^\([a-z-]*\):.*## /make \1\t/p' Makefile | expand -t 21

# PyPI is needed because Debian lacks ruff, its mypy is too old, and Debian 13's ansible-core is tested too
deps:        ## install the test dependencies from Debian and PyPI
	$(SUDO) apt-get update --quiet
	$(SUDO) env DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends $(packages)
	test -x $(VENV)/bin/pip || $(PYTHON) -m venv $(VENV)
	$(VENV)/bin/pip install --quiet --disable-pip-version-check ruff==$(RUFF) mypy==$(MYPY) \
		ansible-core==$(ANSIBLE) ansible-lint==$(ANSIBLE_LINT) mitogen==$(MITOGEN)

# installs again when the package list or this file changes
$(DEPS): tests/packages tests/demo/packages Makefile
	$(MAKE) deps
	touch $@

test: $(DEPS)       ## after each change: linters, unit tests, commands, scenarios, real faults on two containers
	@$(module) tests.runner short

test-long: $(DEPS)  ## laboratory tests of the features, and one of KVM on the real DRBD
	@$(module) tests.runner long

worlds: $(DEPS)     ## takes hours: the remaining tests; continues after an interruption, unless AFRESH=1
	@$(module) tests.runner worlds $(if $(AFRESH),--afresh)

scenarios: $(DEPS)  ## run every scenario in the simulator
	$(PYTEST) tests/scenario/test_simulator.py tests/scenario/test_notifications.py

scenarios-page: $(DEPS) ## list all scenarios in build/scenarios.md
	$(module) tests.scenario.failures --all

mutants: $(DEPS)    ## remove each safety rule in turn, and check that a test fails
	$(PYTEST) tests/scenario/test_mutants.py

golden: $(DEPS)     ## rewrite the scenarios' timelines and docs/failures.md; read the diff before you commit
	$(module) tests.scenario.golden
	$(module) tests.scenario.failures

search: $(DEPS)     ## simulate random faults for SECONDS=600, and check the safety rules
	$(module) tests.scenario.search --seconds $(SECONDS)

life: $(DEPS)       ## play random lives of a site for SECONDS=600, from SEED=NUMBER, and check its backups and disks
	$(module) tests.life --seconds $(SECONDS) $(if $(SEED),--seed $(SEED))

cuts: $(DEPS)       ## cut the power of virtual nodes CUTS=60 times, by SEED=NUMBER, and check every block
	$(module) tests.cuts --cuts $(CUTS) $(if $(SEED),--seed $(SEED))

demo:               ## cut the power of a node, and watch its guest boot on the peer
	@tests/demo/run

bench: $(DEPS)      ## measure failover time and resource use
	$(module) tests.bench

# builds from a copy, so that the checkout stays clean; needs no compiler
deb:         ## build the Debian package in build/deb; kisscluster.deb is always the last one built
	rm -rf "$(DEB_DIR)/src"
	mkdir -p "$(DEB_DIR)/src"
	tar -c --exclude=__pycache__ $(sources) | tar -x -C "$(DEB_DIR)/src"
	cd "$(DEB_DIR)/src" && dpkg-buildpackage --build=binary --no-sign --ignore-builtin-builddeps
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
