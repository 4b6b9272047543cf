# Commands for this repository. Each works in an empty clone on Debian with Rust: see README.md.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
# With `make --jobs`, cargo would otherwise look for a jobserver that make does not pass to it.
unexport MAKEFLAGS MFLAGS
.PHONY: help prepare prepare-runner run up down build image packages dist dist-prerequisites dist-check publish machines manager-hosts test quick slow compose-check stress release-check upgrade real-wazuh seeds lives bench scorecard sizing soak fuzz console verify fmt clippy doc lint deny purity console-check monitoring-check chart-check

TARGET_DIR = $$(cargo metadata --locked --no-deps --format-version 1 | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')

# Lists the targets that end with a comment of the form "GROUP: text".
help:
	@for group in 'First contribution' Development 'Long tests' Measurements Release; do \
		echo "$$group"; \
		sed -n "s/^\([a-z-]*\):.*## $$group: /  make \1\t/p" $(MAKEFILE_LIST) | expand -t 22; \
		echo; \
	done
	@echo 'The comment above a target in the Makefile has its variables.'

# ARGS are passed to `muster dev`.
run: build ## First contribution: Runs three nodes and 100 simulated agents until Ctrl-C.
	@exec "$(TARGET_DIR)/debug/muster" dev --agents 100 $(ARGS)

# Starts compose.yaml with 100 simulated agents. BASE_PORT selects other ports.
up: build ## Development: Runs the development build with Docker Compose.
	@tools/trial up "$(TARGET_DIR)/debug/muster"

down: ## Development: Stops `make up`, and deletes its data.
	@tools/trial down

prepare:
	@tools/install-prerequisites
	@tools/configure-cargo

# The long tests need the optimizations of tools/long-tests.toml.
slow release-check upgrade real-wazuh seeds lives fuzz $(if $(WITH_SLOW),test): export OPTIMIZE = 1

# For the container of a GitHub workflow, which has nothing but Rust.
prepare-runner:
	tools/install-prerequisites --runner --python --faults --rsyslog --console --monitoring
	tools/lib/nest-cgroups
	setsid --fork dockerd --host "$$DOCKER_HOST" >/var/log/docker.log 2>&1
	timeout 60 sh -c 'until docker version >/dev/null 2>&1; do sleep 1; done' || { cat /var/log/docker.log; false; }
	tools/other-keepalived

# With `--workspace`, the dependencies have the features that they have in tests: see tests/features.
build: prepare ## First contribution: Builds target/debug/muster. Cargo and editors reuse it.
	cargo build --locked --workspace --bin muster

# `make bench` uses the same release build. Tests create an image from the development build.
image: ## Release: Builds the image muster:latest on this machine.
	@tools/install-prerequisites
	tools/with-rocksdb --from-source cargo build --locked --release --package muster
	tools/image muster:latest "$(TARGET_DIR)/release/muster"

packages: ## Release: Builds a .deb and an .rpm package in target/packages/.
	@tools/install-prerequisites --packages
	tools/with-rocksdb --from-source cargo build --locked --release --package muster
	tools/packages "$(TARGET_DIR)/release/muster" target/packages

ARCHITECTURES = amd64 arm64

# Needs micromamba and Docker. SIGNING_KEY=FILE signs the files.
dist: $(ARCHITECTURES:%=portable-%) ## Release: Builds the files of a release in target/dist/.
	tools/dist target/dist $(ARCHITECTURES:%=target/portable/muster-%)

portable-%: dist-prerequisites
	tools/portable-build $* target/portable/muster-$*

dist-prerequisites:
	@tools/install-prerequisites --packages --dist

# Runs the Compose check and a drill.
dist-check: ## Release: Tests the amd64 binary of `make dist`.
	mkdir -p target/dist-check
	tar --extract --strip-components=1 --directory target/dist-check --file target/dist/muster-*-linux-amd64.tar.gz
	CI=true DRILL=1 tests/hosts/compose target/dist-check/muster

publish:
	tools/publish target/dist

# Follows docs/operations/installation.md on Debian 12 and 13. PACKAGES=DIR selects other packages, and EARLIER=FILE.deb tests the upgrade
# from that package.
machines: $(if $(PACKAGES),,packages) ## Long tests: Tests the packages on clean Debian systems. Needs root.
	@tools/install-prerequisites --machines --packages
	tests/hosts/packages $(or $(PACKAGES),target/packages) $(EARLIER)

# Tests upgrades, a reboot and the removal on three hosts: OLDER=FILE.deb NEWER=FILE.deb AGENT=DIR.
manager-hosts: packages ## Long tests: Tests the packages beside real managers. Needs root.
	@tools/install-prerequisites --machines --faults
	tests/hosts/manager-hosts "$(TARGET_DIR)/release/muster" $(OLDER) $(NEWER) $(AGENT)

# Skips and reports what the machine cannot run. WITH_SLOW=1 adds the tests of `make slow`.
test: prepare ## First contribution: Runs the main suite, or the tests that match ONLY=TEXT.
	tools/test $(if $(ONLY),--only $(ONLY),$(if $(WITH_SLOW),--with-slow))

quick: prepare ## First contribution: Runs the library tests of changed crates, or of CRATE=DIR.
	tools/test --quick $(CRATE)

# Random faults, races, containers, the manual, and a workflow in a browser.
slow: prepare ## Long tests: Runs the long tests of CI.
	@tools/install-prerequisites --python --faults --console
	tools/test --slow

# Tests `docker compose up`, a node replacement and a restore, with the development build.
compose-check: build ## Long tests: Tests compose.yaml. Needs Docker.
	tests/hosts/compose "$(TARGET_DIR)/debug/muster"

# COUNT (20) is the number of repeats.
stress: prepare ## Development: Repeats the tests that match ONLY=TEXT beside a busy CPU.
	tools/test --stress $(or $(COUNT),20) $(ONLY)

# The links in doc comments, the rolling upgrade, the other browser and container tests, the Helm chart, Schemathesis, floods and fuzzing.
release-check: build doc upgrade ## Release: Runs the tests that CI leaves out.
	@tools/install-prerequisites --python --faults --console --kubelet
	CI=true tools/test --release-check
	CI=true tools/chart kubernetes
	tools/fuzz short

# It selects the workspace, so that cargo does not compile the dependencies again with other features.
upgrade: prepare ## Long tests: Tests a rolling upgrade from the last release.
	@tools/install-prerequisites --faults
	previous=$$(tools/previous); MUSTER_PREVIOUS=$$previous \
		cargo test --locked --workspace --test system -- --ignored needs_last_release::

# Uses copies of the installed programs. WINDOWS_AGENT=DIR adds a Windows agent.
# tools/real-wazuh lists further variables, which select checks.
real-wazuh: prepare ## Long tests: Tests with Wazuh in MANAGER=DIR and AGENT=DIR. Needs root.
	@tools/install-prerequisites --faults
	tools/real-wazuh

# Each fuzzer runs for SECONDS_EACH (300) seconds. With SECONDS_EACH=short, all of them take some minutes.
fuzz: prepare ## Long tests: Fuzzes the parsers and the state machine.
	tools/fuzz $${SECONDS_EACH:-300}

# FOR (3600) is the time in seconds, and FROM (1000) the first seed.
# The Raft simulation gets the first half of the time. The slow tests of `control` and `gateway` are the random histories. They run
# with one seed after another. The searches have no random input, so only the one that CI leaves out runs, once, beyond that time.
seeds: prepare ## Long tests: Runs the Raft simulation and random histories for an hour.
	@seed=$${FROM:-1000} half=$$(($${FOR:-3600} / 2)); \
	MUSTER_SEEDS=$$seed MUSTER_SEED_SECONDS=$$half \
		cargo test --locked --package muster-raft --package muster-features --lib -- --ignored --nocapture simulation::seeds::; \
	histories="cargo test --locked --quiet --package muster-control --package muster-gateway --package muster-features --lib --test log"; \
	$$histories -- --ignored each_pair_of_faults; \
	for ((end = SECONDS + half; ; seed++)); do \
		echo "random histories with seed $$seed (make seeds FROM=$$seed FOR=1)"; \
		PROPTEST_RNG_SEED=$$seed $$histories -- --ignored --skip message_orders:: --skip proofs::; \
		((SECONDS < end)) || break; \
	done

# COUNT (50) is the number of tests, and FROM (100) the first seed.
lives: prepare ## Long tests: Runs random lifecycle tests of `muster host`. Needs root.
	@tools/install-prerequisites --faults
	MUSTER_SEEDS=$${FROM:-100} MUSTER_SEED_COUNT=$${COUNT:-50} \
		cargo test --locked --workspace --test process -- --ignored --nocapture random_lives_with_many_seeds

# Compares with the targets, etcd and the last release. BENCH_ONLY=targets selects the main figures.
# tools/bench lists the variables.
bench: ## Measurements: Measures speed and size. BENCH=quick checks that it runs.
	@tools/install-prerequisites --faults
	tools/bench

# Writes docs/reference/scorecard.md. SCORE=full takes over an hour, and SCORE=0.02 some minutes.
# Needs root to cut networks. BENCH_ONLY selects parts: see tests/benches/cluster/scorecard.rs.
scorecard: ## Measurements: Measures the effect of faults, for the scorecard page.
	@tools/install-prerequisites --faults
	tools/bench scorecard

# Writes the table in docs/reference/performance.md.
sizing: ## Measurements: Measures memory, CPU and disk, for the sizing table.
	@tools/install-prerequisites
	tools/bench sizing

# Runs SOAK_AGENTS (20000) agents for SOAK_MINUTES (60). Fails if memory, threads, open files, disk or latency still grow.
soak: ## Measurements: Looks for leaks during an hour of load and faults.
	@tools/install-prerequisites
	tools/bench soak

console: ## Development: Builds the web console after a change of its sources.
	@tools/install-prerequisites --console
	tools/console build

# Also checks the console, the alert rules and the Helm chart. Changes nothing.
verify: fmt lint clippy deny purity console-check monitoring-check chart-check ## First contribution: Checks formatting, lints, licences and advisories.

fmt:
	cargo fmt --all -- --check

lint:
	tools/lint

clippy: prepare
	cargo clippy --locked --workspace --all-targets -- -D warnings

# Includes private items, because the module comments link to them.
doc: prepare
	RUSTDOCFLAGS="-D warnings -A rustdoc::private_intra_doc_links" \
		cargo doc --locked --workspace --lib --bins --no-deps --document-private-items

deny:
	@tools/install-prerequisites --python
	cargo fetch --locked --quiet
	tools/cargo-deny --offline --locked check --hide-inclusion-graph bans licenses sources
	tools/check-advisories

console-check:
	@tools/install-prerequisites --console
	tools/console check

monitoring-check:
	@tools/install-prerequisites --monitoring
	tools/monitoring

chart-check:
	tools/chart

purity:
	tools/check-purity
