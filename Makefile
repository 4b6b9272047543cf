# Commands for this repository. Each works in an empty clone on Debian with Rust: see README.md.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
# With `make --jobs`, cargo would otherwise look for a jobserver that make does not pass to it.
unexport MAKEFLAGS MFLAGS
.PHONY: help prepare prepare-runner run up down build image packages dist dist-prerequisites dist-check publish machines manager-hosts test quick slow compose-check stress release-check upgrade real-wazuh seeds lives bench scorecard sizing soak fuzz console verify fmt clippy doc lint deny purity console-check monitoring-check chart-check

TARGET_DIR = $$(cargo metadata --locked --no-deps --format-version 1 | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')

help: ## Lists the commands.
	@sed -n 's/^\([a-z-]*\):.*## /  make \1\t/p' $(MAKEFILE_LIST) | expand -t 22

run: build ## Builds muster and runs a cluster of three nodes and 100 simulated agents on this machine, until Ctrl-C. ARGS are passed to `muster dev`.
	@exec "$(TARGET_DIR)/debug/muster" dev --agents 100 $(ARGS)

up: build ## Starts compose.yaml with the development build and 100 simulated agents, for a trial. BASE_PORT selects other ports.
	@tools/trial up "$(TARGET_DIR)/debug/muster"

down: ## Stops the trial of `make up`, and deletes its data.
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
build: prepare ## Builds the program in the development profile. Plain `cargo` and editors reuse this build.
	cargo build --locked --workspace --bin muster

# `make bench` uses the same release build. Tests create an image from the development build.
image: ## Builds the container image muster:latest for deploy/compose.yaml.
	@tools/install-prerequisites
	tools/with-rocksdb --from-source cargo build --locked --release --package muster
	tools/image muster:latest "$(TARGET_DIR)/release/muster"

packages: ## Builds a .deb and an .rpm package in target/packages/.
	@tools/install-prerequisites --packages
	tools/with-rocksdb --from-source cargo build --locked --release --package muster
	tools/packages "$(TARGET_DIR)/release/muster" target/packages

ARCHITECTURES = amd64 arm64

dist: $(ARCHITECTURES:%=portable-%) ## Builds the files of a release in target/dist/. Needs micromamba and Docker. SIGNING_KEY=FILE signs them.
	tools/dist target/dist $(ARCHITECTURES:%=target/portable/muster-%)

portable-%: dist-prerequisites
	tools/portable-build $* target/portable/muster-$*

dist-prerequisites:
	@tools/install-prerequisites --packages --dist

dist-check: ## Runs the Compose check and a drill with the amd64 program in target/dist/.
	mkdir -p target/dist-check
	tar --extract --strip-components=1 --directory target/dist-check --file target/dist/muster-*-linux-amd64.tar.gz
	CI=true DRILL=1 tests/hosts/compose target/dist-check/muster

publish:
	tools/publish target/dist

machines: $(if $(PACKAGES),,packages) ## Tests the packages, or those in PACKAGES=DIR, with the steps of docs/operations/installation.md on clean Debian 12 and 13. Needs root. EARLIER=FILE.deb tests the upgrade from this package.
	@tools/install-prerequisites --machines --packages
	tests/hosts/packages $(or $(PACKAGES),target/packages) $(EARLIER)

manager-hosts: packages ## Tests upgrades, a reboot and the removal on three hosts with real Wazuh managers: OLDER=FILE.deb NEWER=FILE.deb AGENT=DIR. Needs root.
	@tools/install-prerequisites --machines --faults
	tests/hosts/manager-hosts "$(TARGET_DIR)/release/muster" $(OLDER) $(NEWER) $(AGENT)

test: prepare ## Runs the main suite, or all tests whose path contains ONLY=TEXT. WITH_SLOW=1 adds the tests of `make slow`. Skips and reports what the machine cannot run.
	tools/test $(if $(ONLY),--only $(ONLY),$(if $(WITH_SLOW),--with-slow))

quick: prepare ## Runs the library tests of the crates with changes against HEAD, or of CRATE=FOLDER.
	tools/test --quick $(CRATE)

slow: prepare ## Runs the long tests of CI: random faults, races, containers, the manual, and a workflow in a browser.
	@tools/install-prerequisites --python --faults --console
	tools/test --slow

compose-check: build ## Tests `docker compose up`, a node replacement and a restore, with the development build. Needs Docker and age.
	tests/hosts/compose "$(TARGET_DIR)/debug/muster"

stress: prepare ## Repeats the tests whose path contains ONLY=TEXT beside a busy CPU, COUNT (20) times.
	tools/test --stress $(or $(COUNT),20) $(ONLY)

release-check: build doc upgrade ## Runs what CI leaves out: the links in doc comments, the rolling upgrade, the other browser and container tests, the Helm chart, Schemathesis, floods and fuzzing.
	@tools/install-prerequisites --python --faults --console
	CI=true tools/test --release-check
	CI=true tools/chart kubernetes
	tools/fuzz short

# It selects the workspace, so that cargo does not compile the dependencies again with other features.
upgrade: prepare ## Tests a rolling upgrade from the last release, which it builds first.
	@tools/install-prerequisites --faults
	previous=$$(tools/previous); MUSTER_PREVIOUS=$$previous \
		cargo test --locked --workspace --test system -- --ignored needs_last_release::

# tools/real-wazuh lists further variables, which select checks.
real-wazuh: prepare ## Tests with copies of an installed Wazuh manager and agent: MANAGER=DIR AGENT=DIR [WINDOWS_AGENT=DIR]. Needs root.
	@tools/install-prerequisites --faults
	tools/real-wazuh

fuzz: prepare ## Fuzzes the parsers and the state machine for SECONDS_EACH (300) seconds each. With SECONDS_EACH=short it takes some minutes.
	tools/fuzz $${SECONDS_EACH:-300}

# The Raft simulation gets the first half of the time. The slow tests of `control` and `gateway` are the random histories. They run
# with one seed after another, except for `message_orders`, which has no random input.
seeds: prepare ## Runs the Raft simulation and the random histories for FOR (3600) seconds, with seeds from FROM (1000).
	@seed=$${FROM:-1000} half=$$(($${FOR:-3600} / 2)); \
	MUSTER_SEEDS=$$seed MUSTER_SEED_SECONDS=$$half \
		cargo test --locked --package muster-raft --package muster-features --lib -- --ignored --nocapture simulation::seeds::; \
	histories="cargo test --locked --quiet --package muster-control --package muster-gateway --package muster-features --lib --test log"; \
	$$histories --no-run; \
	for ((end = SECONDS + half; ; seed++)); do \
		echo "random histories with seed $$seed (make seeds FROM=$$seed FOR=1)"; \
		PROPTEST_RNG_SEED=$$seed $$histories -- --ignored --skip message_orders::; \
		((SECONDS < end)) || break; \
	done

lives: prepare ## Plays COUNT (50) random lives of a cluster with the `muster host` commands, with seeds from FROM (100). Needs root.
	@tools/install-prerequisites --faults
	MUSTER_SEEDS=$${FROM:-100} MUSTER_SEED_COUNT=$${COUNT:-50} \
		cargo test --locked --workspace --test process -- --ignored --nocapture random_lives_with_many_seeds

# tools/bench lists the variables.
bench: ## Measures speed and size against the targets, etcd and the last release. BENCH_ONLY=targets selects the main figures, BENCH=quick checks that it runs.
	@tools/install-prerequisites --faults
	tools/bench

# Needs root to cut networks. BENCH_ONLY selects parts: see tests/benches/cluster/scorecard.rs.
scorecard: ## Measures the effect of faults and writes docs/reference/scorecard.md. SCORE=full takes over an hour, SCORE=0.02 minutes.
	@tools/install-prerequisites --faults
	tools/bench scorecard

sizing: ## Measures the memory, CPU time and disk space that a node needs, and writes their table in docs/reference/performance.md.
	@tools/install-prerequisites
	tools/bench sizing

soak: ## Runs a cluster with SOAK_AGENTS (20000) agents under load and faults for SOAK_MINUTES (60). Fails if memory, threads, open files, disk or latency still grow.
	@tools/install-prerequisites
	tools/bench soak

console: ## Builds the web console that the nodes serve, after a change of its sources.
	@tools/install-prerequisites --console
	tools/console build

verify: fmt lint clippy deny purity console-check monitoring-check chart-check ## Checks formatting, lints, licences, security advisories, alert rules and the Helm chart. Changes nothing.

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
