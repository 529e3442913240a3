# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

SHELL := /bin/bash
GO ?= go
VERSION ?= $(shell git describe --always --dirty 2>/dev/null || echo unknown)

# All builds, including the lab's Kubernetes, use one set of flags, so that each package is compiled once. The
# exceptions are the race detector and the released agent.
export CGO_ENABLED := 0
# grpcnotrace omits the debug pages of gRPC, whose templates keep the linker from removing unused code.
# No program keeps its DWARF data, so the compiler writes none. The compiler and the linker collect garbage late, up to a
# bound on their memory. Together, these two settings save a third of the time of a first build.
export GOFLAGS := $(GOFLAGS) -trimpath -tags=grpcnotrace -gcflags=all=-dwarf=false '-toolexec=env GOGC=400 GOMEMLIMIT=2GiB'
GOBUILD := $(GO) build -ldflags "-s -w -funcalign 16 -X github.com/cilium/networkdriver/pkg/version.Version=$(VERSION)"
# $(call programs,FLAGS) builds all programs but those that match OMIT.
OMIT :=
programs = $(GOBUILD) $(1) $(filter-out $(OMIT),$(wildcard ./cmd/*))
# make lint runs go vet once for all packages.
GOTEST := $(GO) test -vet=off
# LAZY_GC saves CPU time in tests that run API servers or Helm.
LAZY_GC := -exec 'env GOGC=400'
LAB := bin/lab
SUITE := bin/suite
HELM := bin/helm
NODES ?= 1
FUZZTIME ?= 1m
CRASH ?= 50x20
STEPS ?= 1000000
SEEDS ?= $(if $(SEED),1,200)
CHART := install/helm/cilium-network-driver
CILIUMNODE := install/kubernetes/ciliumnode-crd.yaml
# CRD_LABEL keeps Cilium's operator from replacing the CRDs; see pkg/k8s/crdschema.
CRD_LABEL := io.cilium.k8s.crd.schema.version: 999.0.0
# GENERATED are the paths that make generate writes to.
GENERATED := api $(CHART)/files Documentation/reference/api.md Documentation/reference/claim-parameters.md
# The image tag defaults to the chart's appVersion.
IMAGE_TAG ?= $(shell sed -n 's/^appVersion: //p' $(CHART)/Chart.yaml)
IMAGE_ARCHS ?= amd64 arm64
IMAGES := _out/images
PUSH := _out/push
# make push gives each commit, and each set of uncommitted changes, its own version. Nodes then never run a stale image.
UNTRACKED := git ls-files --others --exclude-standard
CHANGES = git diff HEAD; $(UNTRACKED); $(UNTRACKED) | git hash-object --stdin-paths
# Images for one CPU get a version of their own too, because a registry with immutable tags cannot add the other later.
PUSH_ARCH = $(if $(word 2,$(IMAGE_ARCHS)),,-$(strip $(IMAGE_ARCHS)))
PUSH_VERSION ?= $(IMAGE_TAG)-g$(shell git rev-parse --short=12 HEAD)$(if $(shell git status --porcelain),-dirty$(shell ($(CHANGES)) | git hash-object --stdin | cut -c1-8))$(PUSH_ARCH)
NDEV_PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
# PROJECT_URL is the web address of the repository that publishes a release. The release's files link to it.
PROJECT_URL ?=
NDEV := _out/kubectl-ndev
RELEASE := _out/release
RELEASE_PROGRAMS := _out/release-programs
# RELEASE_CACHE is the Go build cache for a release.
RELEASE_CACHE ?= $(shell $(GO) env GOCACHE)
RELEASED_TREE = _out/released$(RELEASED)
FAULTS := _out/faults
DOCS := _out/docs
DOCS_BASE ?= /
# CILIUM_BUILD gets a copy of Cilium's source, the programs and the chart. CILIUM_TAGS are added to Cilium's build tags.
CILIUM_BUILD := _out/cilium
CILIUM_TAGS := grpcnotrace
KIND_DIR := _out/kind
IN_KIND = KUBECONFIG="$(abspath $(KIND_DIR))/kubeconfig"
# UNIT are the packages with unit tests.
UNIT := ./api/... ./cmd/... ./operator/... ./pkg/... \
	./test/benchlab ./test/cputime ./test/demo ./test/diagnosis ./test/e2e/promises ./test/faults ./test/lab/... \
	./test/nodestate ./test/oracle ./test/paths ./test/scheduler ./test/suite
# COMPAT_TOOLS are the compatibility checks in the module of the tools.
COMPAT_TOOLS := ./compat/... ./crdcompat
# API are the packages of the main module with tests against a real API server. Such tests are named TestAPI...
API = $(sort $(dir $(shell grep -rl --include='*_test.go' '^func TestAPI' ./api ./cmd ./operator ./pkg ./test)))
# CONCURRENT are the product's packages that start goroutines or guard state against them.
CONCURRENT = $(sort $(dir $(shell grep -rlE --include='*.go' --exclude='*_test.go' --exclude-dir=testdata \
	'^\s*go [a-z]|\.Go\W|\.AfterFunc\W|"sync(/atomic)?"|/pkg/concurrency"|controller-runtime/pkg/builder"' ./api ./cmd ./operator ./pkg)))
# FUZZ are the fuzz targets, as package/target.
FUZZ = $(shell grep -r --include='*_test.go' '^func Fuzz' pkg | sed -E 's,[^/]*:func (\w+).*,\1,')
# As root, a test that would be skipped for lack of privileges or of a browser fails instead.
IF_ROOT = $(shell [ $$(id -u) = 0 ] && echo privileged,browser)

.PHONY: all
all: build

##@ Build and install

.PHONY: build
build: ## Build the programs into bin/.
	$(call programs,-o bin/)

# Build the programs for each architecture, into _out/images. Go cannot read version control information in every kind
# of checkout, so VERSION alone identifies the build.
.PHONY: programs
programs:
	@for arch in $(IMAGE_ARCHS); do \
		rm -rf $(IMAGES)/linux-$$arch && export GOOS=linux GOARCH=$$arch && $(call programs,-buildvcs=false -o $(IMAGES)/linux-$$arch/) || exit 1; \
	done

.PHONY: images
images: programs bin/images ## Pack agent and operator into container images for each architecture, as tar files in _out/images.
	@bin/images --dir $(IMAGES) --tag $(IMAGE_TAG) --revision "$$(git rev-parse HEAD 2>/dev/null)" \
		--arch "$(IMAGE_ARCHS)"

# make install and make push also run on macOS. Their recipes must work with make 3.81, bash 3.2 and BSD's programs.
# The images are for all of IMAGE_ARCHS, whatever the nodes have now: a later node without an image would block rollouts.
# make -n runs each line that names $(MAKE) itself, so the line that changes the cluster uses INSTALL_BUILD.
INSTALL_BUILD = $(MAKE) --no-print-directory install-files VERSION=v$(PUSH_VERSION)
.PHONY: install
install: need-registry bin/release ## Install or upgrade the driver in the current cluster through REGISTRY, and install the kubectl plugin.
	@bin/release install --registry "$(REGISTRY)" --dir $(PUSH) --from "$(FROM)" --arch "$(IMAGE_ARCHS)" \
		--values "$(VALUES)" --confirm "$(CONFIRM)" --plugin bin/kubectl-ndev --plugin-dir "$(PLUGIN_DIR)" $(INSTALL_BUILD)

# This comes before bin/release, whose first build takes minutes.
.PHONY: need-registry
need-registry:
	@$(if $(strip $(REGISTRY)),:,$(error set REGISTRY to a registry's host name and path, such as REGISTRY=registry.example.com/network))

.PHONY: install-files
install-files: $(if $(FROM),,push-files) bin/kubectl-ndev

.PHONY: push
push: need-registry bin/release ## Push the images and the chart to REGISTRY, and print the Helm command. FROM=_out/release pushes a release.
	@bin/release push --registry "$(REGISTRY)"
ifeq ($(FROM),)
	@$(MAKE) --no-print-directory push-files
endif
	@bin/release push --registry "$(REGISTRY)" --dir "$(or $(FROM),$(PUSH))"

.PHONY: push-files
push-files: bin/release
	@rm -rf $(PUSH) && mkdir -p $(PUSH)
	@bin/release chart --version $(PUSH_VERSION) --dir $(PUSH)
	@$(MAKE) --no-print-directory images IMAGES=$(PUSH) IMAGE_TAG=$(PUSH_VERSION) VERSION=v$(PUSH_VERSION) OMIT=%/kubectl-ndev >/dev/null

.PHONY: prepare-cilium
prepare-cilium: ## Add the driver's cells and chart to the checkout of Cilium 1.20 in the directory CILIUM.
	@checkout=$(if $(CILIUM),$$(cd "$(CILIUM)" && pwd)) && cd tools && $(GO) run ./cilium/cmd/prepare "$$checkout"

.PHONY: push-cilium
push-cilium: need-registry bin/release ## Build Cilium with the driver in it, push its images and chart to REGISTRY, and print the Helm command.
	@bin/release push-cilium --registry "$(REGISTRY)" --version $(PUSH_VERSION) --arch "$(IMAGE_ARCHS)" --dir "$(CILIUM_BUILD)" \
		--cilium "$(CILIUM)" --cilium-registry "$(CILIUM_REGISTRY)" --tags "$(CILIUM_TAGS)"

##@ Release

.PHONY: kubectl-ndev
kubectl-ndev: bin/release ## Pack the kubectl plugin ndev for each of NDEV_PLATFORMS, with Krew's manifest, in _out/kubectl-ndev.
	@rm -rf $(NDEV)
	@$(MAKE) --no-print-directory plugins
	@bin/release ndev --version $(VERSION) --url "$(PROJECT_URL)" --dir $(NDEV)

.PHONY: plugins
plugins:
	@set -e; for platform in $(NDEV_PLATFORMS); do \
		GOOS=$${platform%/*} GOARCH=$${platform#*/} $(GOBUILD) -buildvcs=false -o $(NDEV)/$${platform%/*}-$${platform#*/}/ ./cmd/kubectl-ndev; \
	done

# The CPU levels are fixed, so that a release does not depend on the environment of the builder.
.PHONY: release
release: export GOAMD64 = v1
release: export GOARM64 = v8.0
release: bin/images bin/release ## Build release VERSION from the current commit, for each architecture, in _out/release.
	@bin/release check --version "$(VERSION)" --url "$(PROJECT_URL)"
	@rm -rf $(RELEASE) $(RELEASE_PROGRAMS) && mkdir -p $(RELEASE)
	@GOCACHE="$(RELEASE_CACHE)" $(MAKE) --no-print-directory programs VERSION=v$(VERSION) IMAGES=$(RELEASE_PROGRAMS) OMIT=%/kubectl-ndev
	@GOCACHE="$(RELEASE_CACHE)" $(MAKE) --no-print-directory plugins VERSION=v$(VERSION) NDEV=$(RELEASE_PROGRAMS)
	@bin/images --dir $(RELEASE_PROGRAMS) --tag $(VERSION) --revision "$$(git rev-parse HEAD)" --arch "$(IMAGE_ARCHS)" >/dev/null
	@mv $(RELEASE_PROGRAMS)/*.tar $(RELEASE)/
	@bin/release pack --version $(VERSION) --url "$(PROJECT_URL)" --programs $(RELEASE_PROGRAMS) --dir $(RELEASE)
	@cat $(RELEASE)/SHA256SUMS

# The second build uses another directory and an empty cache, because a release must depend on neither.
.PHONY: check-release
check-release: release ## Build release VERSION a second time and compare the checksums. Takes up to an hour.
	@set -e; again=$$(mktemp -d); trap 'rm -rf $$again' EXIT; git clone -q . $$again/clone; \
		$(MAKE) --no-print-directory -C $$again/clone release VERSION=$(VERSION) RELEASE_CACHE=$$again/cache >/dev/null; \
		diff $(RELEASE)/SHA256SUMS $$again/clone/$(RELEASE)/SHA256SUMS; \
		cd $$again/clone/$(RELEASE); sha256sum -c --quiet SHA256SUMS; echo "both are the same"

.PHONY: release-baseline
release-baseline: ## Record the checked-out commit in api/released as release VERSION, which no later one may break.
	cd tools && $(GO) run ./compat $(VERSION)

bin/kubectl-ndev: FORCE
	@$(GOBUILD) -buildvcs=false -o $@ ./cmd/kubectl-ndev
$(LAB): FORCE
	@$(GOBUILD) -o $@ ./test/lab/cmd/lab
$(SUITE): FORCE
	@$(GOBUILD) -o $@ ./test/suite
FORCE:

# The tools have their own module, so that an application that imports the driver does not depend on them. They are not
# run with `go tool`, which ignores GOFLAGS and so compiles their dependencies a second time.
TOOLS := bin/controller-gen bin/crd-ref-docs $(HELM) bin/images bin/lint bin/release
bin/controller-gen: TOOL := sigs.k8s.io/controller-tools/cmd/controller-gen
bin/crd-ref-docs: TOOL := github.com/elastic/crd-ref-docs
$(HELM): TOOL := helm.sh/helm/v4/cmd/helm
bin/images: TOOL := ./images
bin/lint: TOOL := ./lint
bin/release: TOOL := ./release
$(TOOLS): FORCE
	@cd tools && $(GO) build -buildvcs=false -ldflags "-s -w" -o ../$@ $(TOOL)

##@ Check a change

.PHONY: setup
setup: ## Check for the few Debian packages that building and testing need, and install what is missing.
	@./test/setup.sh

.PHONY: setup-browser
setup-browser: ## Like setup, and install the browser for the tests of the device map (64 MB).
	@./test/setup.sh browser

# IF_ROOT is empty, so that root too needs no package beyond Go and make.
.PHONY: check
check: ## Run the quick checks: lint, generated files, compatibility, unit tests and a short simulation. Needs no root.
	@test/steps.sh lint check-generate test-compat "test-unit IF_ROOT=" test-simulation-short

# The lab is built in the time for which the unit tests wait. It starts after test-compat, which compiles the packages
# that both need.
.PHONY: test
test: ## Run the unit tests, a short simulation, the tests against an API server, and the main job on one emulated node. Needs root.
	@test/preflight.sh $@
	@test/steps.sh setup-browser test-compat "lab &" test-unit test-simulation-short wait test-integration test-main-job

.PHONY: test-all
test-all: ## Test every feature once: the linters, make test, and then nodes that are namespaces, two emulated nodes, two servers, RDMA, and the real Cilium. Needs root.
	@test/preflight.sh $@
	@test/steps.sh lint check-generate test test-installer test-release test-cilium test-diagnosis "test-e2e AREA=namespaces" "test-e2e AREA=emulated" \
		"test-e2e AREA=servers" "test-e2e AREA=rdma" "test-e2e AREA=inside-cilium" \
		"test-e2e AREA=cilium-vlans" "demo-cilium DEMO_FLAGS=--test"

# The nightly workflow runs each of these parts on a machine of its own.
SOAK_seeds := test-race test-simulation "test-fuzz FUZZTIME=20s" test-crash test-paths test-model
SOAK_nodes := "test-e2e AREA=soak" test-lab test-paths-cilium
SOAK_faults := test-faults-short test-churn
SOAK_versions := test-diagnosis-released test-matrix
PART ?= seeds nodes faults versions
.PHONY: test-soak
test-soak: ## Repeat tests with more seeds, rounds, load, faults and versions, for hours. PART=seeds, nodes, faults or versions runs one part.
	@test/steps.sh $(foreach part,$(PART),$(or $(SOAK_$(part)),$(error PART is $(part); use seeds, nodes, faults or versions)))

.PHONY: lint
lint: bin/lint ## Check formatting, licence headers and the import rules, and run go vet and staticcheck.
	@set -e; files=$$(git ls-files '*.go'); \
		fmt=$$(gofmt -l $$files); if [ -n "$$fmt" ]; then echo "gofmt would change:"; echo "$$fmt"; exit 1; fi; \
		missing=$$(grep -L 'SPDX-License-Identifier: Apache-2.0' $$files || true); \
		if [ -n "$$missing" ]; then echo "no SPDX header:"; echo "$$missing"; exit 1; fi
	bin/lint ./...
	cd tools && ../bin/lint ./...

# Check the GitHub workflows with actionlint.
.PHONY: lint-workflows
lint-workflows:
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

# Check the programs and this Go version with govulncheck. Needs the Internet.
.PHONY: check-vulnerabilities
check-vulnerabilities:
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./cmd/...

.PHONY: generate
generate: bin/controller-gen bin/crd-ref-docs ## Generate deepcopy functions, CRDs, the API page, the chart's copies of the CRDs, and the lists of claim parameters.
	bin/controller-gen object:headerFile=api/boilerplate.go.txt paths=./api/v2alpha1
	bin/controller-gen crd paths=./api/v2alpha1 output:crd:dir=./api/crds
	sed -i 's/^  name: .*/  labels:\n    $(CRD_LABEL)\n&/' api/crds/*.yaml
	cp api/crds/*.yaml $(CHART)/files/crds/
	bin/crd-ref-docs --config api/docs/config.yaml --templates-dir api/docs/templates --renderer markdown \
		--source-path api/v2alpha1 --output-path Documentation/reference/api.md --log-level ERROR
	cd tools && $(GO) run -buildvcs=false ./claimparams ../$(CHART)/files/claim-parameters.json \
		../Documentation/reference/claim-parameters.md
	$(if $(wildcard $(CILIUMNODE)),cp $(CILIUMNODE) $(CHART)/files/)

# Fail if make generate changes a file. The check compares with a copy and not with git, so it also works with
# uncommitted changes and in a source archive.
.PHONY: check-generate
check-generate:
	@set -e; before=$$(mktemp -d); trap 'rm -rf $$before' EXIT; cp -r --parents $(GENERATED) $$before; \
		$(MAKE) --no-print-directory generate; \
		for path in $(GENERATED); do \
			diff -ru $$before/$$path $$path || { echo "$$path was out of date: commit what make generate wrote"; exit 1; }; \
		done

.PHONY: golden
golden: ## Update the chart's golden files and the page of Helm values after an intended change.
	cd tools && $(GOTEST) ./chart -update

# The build runs in a copy, because VitePress finds its packages only above the pages.
.PHONY: docs
docs: ## Build the manual into a site in _out/docs. Needs npm. Links out of it go to PROJECT_URL; DOCS_BASE is its path on a server.
	@rm -rf $(DOCS) $(DOCS)-source && mkdir -p _out && cp -R tools/site $(DOCS)-source && cp -R Documentation $(DOCS)-source/
	cd $(DOCS)-source && npm ci --no-audit --no-fund && REPOSITORY="$(CURDIR)" PROJECT_URL="$(PROJECT_URL)" \
		DOCS_BASE="$(DOCS_BASE)" npx vitepress build
	@echo 'To read it, run: cd $(DOCS)-source && DOCS_BASE=$(DOCS_BASE) npx vitepress preview'

##@ Tests without the lab's nodes

# The tests of the tools read files of the main module, which Go's test cache does not track. They run with -count=1.
.PHONY: test-compat
test-compat: ## Check that the commands, manifests, Helm values, metrics, CRDs and stored formats of the releases still work.
	$(GOTEST) ./test/compat/...
	$(GOTEST) -run '^TestCompat' ./pkg/hostdevice ./pkg/networkdriver/pod/rdmafiles ./pkg/nic/linkconfig ./pkg/ndev/provision ./pkg/ndev
	cd tools && $(GOTEST) -count=1 $(COMPAT_TOOLS)

# Many packages wait more than they compute, so more of them run at a time than there are CPUs.
.PHONY: test-unit
test-unit: ## Run the unit, cell, manual and tool tests, and as root the privileged tests.
	NETWORKDRIVER_FROM_MAKE=1 NETWORKDRIVER_REQUIRE=$(IF_ROOT) $(GOTEST) -p 4 $(UNIT) ./test/docs
	cd tools && NETWORKDRIVER_REQUIRE=$(IF_ROOT) $(GOTEST) $(LAZY_GC) -count=1 -p 4 \
		$$($(GO) list ./... | grep -vxF "$$($(GO) list $(COMPAT_TOOLS))")

# Without inlining, the compilation for the race detector takes a quarter less time.
.PHONY: test-race
test-race: ## Run the unit tests of the packages that have concurrency, or of PACKAGES, with the race detector.
	NETWORKDRIVER_REQUIRE=$(IF_ROOT) CGO_ENABLED=1 $(GOTEST) -race '-gcflags=all=-l -dwarf=false' -p 3 -timeout 20m $(or $(PACKAGES),$(CONCURRENT))

# The emulator implements only a subset of netlink. The user namespace has no root user, so the privileged tests are
# skipped; test-matrix runs them on an arm64 node.
.PHONY: test-arm64
test-arm64: ## Run the product's unit and cell tests for arm64 under QEMU's user emulation.
	@./test/setup.sh arm64
	GOARCH=arm64 $(GOTEST) -exec 'env -u GOARCH unshare --user qemu-aarch64' $(filter-out ./test/%,$(UNIT))

# Run each fuzz target for FUZZTIME (1m).
.PHONY: test-fuzz
test-fuzz:
	set -e; for f in $(FUZZ); do $(GOTEST) -run '^$$' -fuzz "^$${f##*/}$$" -fuzztime $(FUZZTIME) ./$${f%/*}; done

# Kill the CNI plugin at random moments, with CRASH (50x20) NICs x rounds. Needs root.
.PHONY: test-crash
test-crash:
	NETWORKDRIVER_REQUIRE=privileged NETWORKDRIVER_CRASH=$(CRASH) $(GOTEST) -count=1 -v -timeout 60m -run '^TestKilledAnywhere$$' ./pkg/hostdevice

# Compare a pod's paths with and without its second network, for 2,000 seeds. Needs root.
.PHONY: test-paths
test-paths:
	NETWORKDRIVER_REQUIRE=privileged $(GOTEST) -count=1 -timeout 30m ./test/paths -cases 2000

.PHONY: test-paths-cilium
test-paths-cilium: ## Compare a pod's paths for 60 seeds with the real Cilium: with a tunnel and kube-proxy, and with native routing and none. Needs root.
	for mode in tunnel native; do \
		NETWORKDRIVER_REQUIRE=privileged $(GOTEST) -count=1 -timeout 60m -v ./test/paths -run 'TakesNothing|DefaultPool' -cilium $$mode || exit; \
	done

# Run 20,000 steps of the simulation, and check that it detects its mutants.
.PHONY: test-simulation-short
test-simulation-short:
	NETWORKDRIVER_SIMULATION_STEPS=20000 $(GOTEST) ./test/simulation

.PHONY: test-simulation
test-simulation: ## Run the agent on a simulated node with injected failures: STEPS (1000000) steps, or one SEED with its trace.
	NETWORKDRIVER_SIMULATION_STEPS=$(STEPS) NETWORKDRIVER_SIMULATION_SEED=$(SEED) $(GOTEST) -count=1 -v -timeout 60m -run '^TestSimulation$$' ./test/simulation

# These tests often wait for a lease or a retry, so the two modules run side by side, with four packages in all.
.PHONY: test-integration
test-integration: $(LAB) ## Run the tests against a real kube-apiserver and etcd.
	$(LAB) build --control-plane
	NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(MAKE) --no-print-directory -j2 api-main api-tools

# These are the parts of test-integration. They fail without NETWORKDRIVER_KUBE_BIN.
.PHONY: api-main api-tools
api-main api-tools: export NETWORKDRIVER_REQUIRE = api
api-main:
	$(GOTEST) $(LAZY_GC) -count=1 -p 3 -run '^TestAPI' $(API)
api-tools:
	cd tools && $(GOTEST) $(LAZY_GC) -count=1 -run '^TestAPI' ./chart

# Test the installer of make install against a real kube-apiserver and etcd. This test runs Helm many times, and would
# take make test over its budget.
.PHONY: test-installer
test-installer: $(LAB) ## Test make install against a real kube-apiserver.
	$(LAB) build --control-plane
	cd tools && NETWORKDRIVER_REQUIRE=api NETWORKDRIVER_KUBE_BIN=$$(../$(LAB) bin-dir) $(GOTEST) $(LAZY_GC) -count=1 -run '^TestAPI' ./installer

# Run the release workflow's steps with empty programs, against a registry of the test.
.PHONY: test-release
test-release:
	cd tools && $(GOTEST) -count=1 -timeout 30m -run '^TestWorkflow$$' ./release -workflow

# The rows mostly wait, so eight run at a time. The new network namespace keeps the webhook's port off the machine.
.PHONY: test-diagnosis
test-diagnosis: setup build $(LAB) ## Cause each reason for which a pod can wait, and check what kubectl ndev pod answers. Needs root.
	$(LAB) build --control-plane
	NETWORKDRIVER_REQUIRE=api,privileged NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -exec 'unshare --net' -count=1 \
		-parallel 8 -timeout 20m ./test/diagnosis -programs $(CURDIR)/bin $(DIAGNOSIS_FLAGS)

.PHONY: test-diagnosis-released
test-diagnosis-released: released ## Run the catalogue of diagnoses with the agent of the last release. Needs root.
	@$(MAKE) --no-print-directory test-diagnosis \
		DIAGNOSIS_FLAGS="-released $(CURDIR)/$(RELEASED_TREE)/_out/images/linux-amd64 -run Catalogue $(DIAGNOSIS_FLAGS)"

.PHONY: test-model
test-model: $(LAB) ## Run the operator's model test against a real kube-apiserver: SEEDS (200) seeds, or those from SEED.
	$(LAB) build --control-plane
	NETWORKDRIVER_MODEL_SEEDS=$(SEEDS) NETWORKDRIVER_MODEL_SEED=$(SEED) NETWORKDRIVER_REQUIRE=api NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) \
		$(GOTEST) -count=1 -timeout 60m -run '^TestAPIModel$$' ./operator/pkg/networkdriver/multus/podnetworks

# Run go vet and staticcheck on the module integration/cilium. Cilium needs other versions of some libraries, so these
# two targets compile the Kubernetes packages a second time.
.PHONY: lint-cilium
lint-cilium: bin/lint ## Lint the module integration/cilium.
	cd integration/cilium && $(GO) mod tidy -diff && ./adapted.sh ../../bin/lint ./...

.PHONY: test-cilium
test-cilium: $(HELM) $(LAB) ## Test the cells on Cilium's client, and the chart beside Cilium's CRDs.
	$(LAB) build --control-plane
	NETWORKDRIVER_REQUIRE=api NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) integration/cilium/adapted.sh $(GOTEST) -count=1 -timeout 30m ./...

##@ Tests on nodes

.PHONY: lab-programs
lab-programs: IMAGE_ARCHS = $(sort amd64 $(NETWORKDRIVER_LAB_ARCH))
lab-programs: images $(HELM) lab
	cp $(IMAGES)/linux-amd64/* bin/

# Build Kubernetes, the container runtime and the nodes' disk.
.PHONY: lab
lab: $(LAB)
	$(LAB) build

# Install the chart on one emulated node and use the driver as a user does. Needs root.
.PHONY: test-main-job
test-main-job:
	@$(MAKE) --no-print-directory test-e2e AREA=main

.PHONY: test-areas
test-areas: $(SUITE) ## List the clusters, the areas and the end-to-end tests.
	@$(SUITE) list

.PHONY: test-e2e
test-e2e: setup-browser lab-programs $(SUITE) ## Run the end-to-end tests of AREA: a cluster, an area or a test, or several with commas. Needs root.
	$(SUITE) run "$(AREA)" $(E2E_FLAGS)

# The tests of upgrades make this target. RELEASED names a release other than the last. Without SMALL=, the Makefiles of
# 0.12.0 and earlier would compile every library a second time.
.PHONY: released
released: bin/release
	bin/release checkout --version "$(RELEASED)" --dir $(RELEASED_TREE)
	$(MAKE) -C $(RELEASED_TREE) images IMAGE_ARCHS=amd64 IMAGE_TAG=released$(RELEASED) SMALL= >/dev/null

# Build the programs with the crash points at which the fault matrix kills them.
.PHONY: faults-programs
faults-programs: TAGS := -tags=grpcnotrace,crashpoints
faults-programs: bin/images $(HELM) lab
	export GOOS=linux GOARCH=amd64 && $(call programs,$(TAGS) -buildvcs=false -o $(FAULTS)/linux-amd64/)
	@bin/images --dir $(FAULTS) --tag $(IMAGE_TAG) --arch amd64

.PHONY: test-faults
test-faults: faults-programs ## Run the whole fault matrix, for hours. FAULTS_FLAGS="--only regexp --budget 20m --resume" runs a subset.
	$(GO) run ./test/faults --nodes 2 $(FAULTS_FLAGS)

# Run a selection of the fault matrix, each fault once.
.PHONY: test-faults-short
test-faults-short: faults-programs
	$(GO) run ./test/faults --short --nodes 2

# Start and delete 100 pods, and check that nothing is left on the node.
.PHONY: test-churn
test-churn: faults-programs
	$(GO) run ./test/faults --churn-pods 100 --only '^load/churn-100-pods'

# Each row of the matrix pairs a Kubernetes version with the containerd of its time. The oldest pair also has the older
# kernel, and enables CDI. The oldest containerd with its default of no CDI, and arm64, come last.
ATTACH := TestDummy,TestSRIOV,TestHostNetwork,TestMetadata,TestPodChangesInterface,TestNamespaceGone
BY_VERSION := $(ATTACH),TestSharedClaim,TestForcedDeletion,TestRestarts,TestSecondPodWhileAgentIsDown,TestSlices
BY_VERSION := $(BY_VERSION),TestNodeConfigNotMet,TestNetworks,TestDriverRounds,TestHealth,TestPhysicalNIC,TestSharedNIC
BY_VERSION := $(BY_VERSION),TestChart,TestMainJob
ROW_1.34 := KUBERNETES=1.34.4 CONTAINERD=1.7.35 CDI=on KERNEL=release
ROW_1.35 := KUBERNETES=1.35.4 CONTAINERD=2.0.14
ROW_1.36 := KUBERNETES=1.36.3 CONTAINERD=2.1.9
ROW_no-cdi := CONTAINERD=1.7.35
ROW_arm64 := ARCH=arm64
ROWS ?= 1.34 1.35 1.36 no-cdi arm64
.PHONY: test-matrix
test-matrix: ## Run the main end-to-end tests on each other Kubernetes, containerd, kernel and CPU of the lab, for hours. ROWS="1.34 arm64" selects rows.
	@test/steps.sh $(ROWS:%=test-row-%)

test-row-1.34: AREA ?= $(BY_VERSION),TestAllPackagesOnNode
test-row-arm64: AREA ?= $(ATTACH),TestAllPackagesOnNode
test-row-%: FORCE
	$(addprefix NETWORKDRIVER_LAB_,$(or $(ROW_$*),$(error there is no row $*))) $(MAKE) --no-print-directory test-e2e \
		AREA=$(or $(AREA),$(BY_VERSION))

.PHONY: map-screenshot
map-screenshot: ## Take the manual's picture of the device map in the lab.
	NETWORKDRIVER_MAP_SCREENSHOT=$(CURDIR)/Documentation/images/map.png $(MAKE) test-e2e AREA=TestChart E2E_FLAGS='-test.run ^TestChart$$$$/Map'

# Test the lab itself: reboots, power cuts and packet capture.
.PHONY: test-lab
test-lab: lab
	NETWORKDRIVER_REQUIRE=lab $(GOTEST) -count=1 -v -timeout 40m -run '^TestLab$$' ./test/lab

##@ Benchmarks

.PHONY: bench
bench: ## Run the benchmarks. Compare figures only within one run.
	$(GOTEST) -run '^$$' -bench . -benchmem ./operator/... ./pkg/...

.PHONY: bench-api
bench-api: $(LAB) ## On a real API server: the operator over 5,000 nodes and 50 cluster configs, networks of 10,000 and 100,000 addresses, rails, 1,000 NADs, and many classes. Takes minutes.
	$(LAB) build --control-plane
	NETWORKDRIVER_REQUIRE=api NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -run '^$$' -bench '^BenchmarkAPI$$' -benchtime 1x -timeout 30m ./operator/pkg/networkdriver/config
	NETWORKDRIVER_REQUIRE=api NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -run '^$$' -bench '^Benchmark(Addresses|Rails)$$' -benchtime 1x -timeout 30m ./test/fleet
	NETWORKDRIVER_REQUIRE=api NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -run '^$$' -bench '^BenchmarkAPINADBesideMany$$' -benchtime 1x -timeout 30m ./operator/pkg/networkdriver/multus/podnetworks
	cd tools && NETWORKDRIVER_REQUIRE=api NETWORKDRIVER_KUBE_BIN=$$(../$(LAB) bin-dir) $(GOTEST) -run '^$$' -bench '^BenchmarkAPI' -benchtime 1x -timeout 30m ./chart

.PHONY: bench-fleet
bench-fleet: $(LAB) ## On a real API server: 100, 300 and 1,000 simulated agents that start at once and then run pods. Takes minutes.
	$(LAB) build --control-plane
	NETWORKDRIVER_REQUIRE=api NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -run '^$$' -bench '^BenchmarkFleet$$' -benchtime 1x -timeout 30m ./test/fleet

.PHONY: bench-scheduler
bench-scheduler: $(LAB) ## On a real scheduler: its CPU time for a pod on 1,000 nodes, and to give up an unsuitable node for each of our claims. Takes minutes.
	$(LAB) build --control-plane
	NETWORKDRIVER_REQUIRE=api NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -run '^$$' -bench . -benchtime 1x -timeout 30m ./test/scheduler $(BENCH_FLAGS)

.PHONY: bench-peers
bench-peers: build $(LAB) ## On this kernel and a real API server: 1, 50 and 500 pods at once, through the agent and through macvlan with whereabouts. Needs root.
	$(LAB) build --control-plane
	NETWORKDRIVER_REQUIRE=api,privileged NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -run '^$$' -bench '^BenchmarkPeers' -benchtime 1x -timeout 30m ./test/fleet -agent $(CURDIR)/bin/cilium-agent $(BENCH_FLAGS)
	NETWORKDRIVER_REQUIRE=api,privileged NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -run '^$$' -bench '^BenchmarkThroughput' -benchtime 100x -timeout 30m ./test/fleet -agent $(CURDIR)/bin/cilium-agent $(BENCH_FLAGS)

.PHONY: bench-cost
bench-cost: build $(LAB) ## On this kernel: what one macvlan pod costs the agent, with a subnet and with DHCP. BENCH_FLAGS="-compare PROGRAM" adds another agent. Needs root and dnsmasq.
	$(LAB) build --control-plane
	NETWORKDRIVER_REQUIRE=api,privileged NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -run '^$$' -bench '^BenchmarkPodCost$$' -benchtime 1x -timeout 30m ./test/fleet -agent $(CURDIR)/bin/cilium-agent $(BENCH_FLAGS)

.PHONY: bench-idle
bench-idle: build $(LAB) ## On this kernel: the CPU time of an idle agent with 30 and 250 pods, over five minutes. BENCH_FLAGS="-compare PROGRAM" adds another agent. Needs root.
	$(LAB) build --control-plane
	NETWORKDRIVER_REQUIRE=api,privileged NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -run '^$$' -bench '^BenchmarkIdle$$' -benchtime 1x -timeout 30m ./test/fleet -agent $(CURDIR)/bin/cilium-agent $(BENCH_FLAGS)

.PHONY: bench-traffic
bench-traffic: build $(LAB) ## On this kernel: what a pod that floods forged frames costs, and the rate of a capture. Needs root.
	$(LAB) build --control-plane
	NETWORKDRIVER_REQUIRE=api,privileged NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -run '^$$' -bench '^Benchmark(FloodingPod|Capture)$$' -benchtime 1x -timeout 30m ./test/fleet -agent $(CURDIR)/bin/cilium-agent $(BENCH_FLAGS)

.PHONY: bench-burst
bench-burst: build $(LAB) ## On this kernel: 1,000 pods that take the last addresses of a network, and the agent's memory when 110 pods start after a reboot. Needs root.
	$(LAB) build --control-plane
	NETWORKDRIVER_REQUIRE=api,privileged NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -run '^$$' -bench '^BenchmarkBurst' -benchtime 1x -timeout 30m ./test/fleet -agent $(CURDIR)/bin/cilium-agent $(BENCH_FLAGS)

.PHONY: bench-scale
bench-scale: build $(LAB) ## On this kernel: the plugin, the operator and the agent at 100 and 1,000 nodes, and beside busy tenants; see test/fleet/README.md. Needs root.
	$(LAB) build --control-plane
	NETWORKDRIVER_REQUIRE=api,privileged NETWORKDRIVER_KUBE_BIN=$$($(LAB) bin-dir) $(GOTEST) -run '^$$' -bench '^BenchmarkScale$$' -benchtime 1x -timeout 30m ./test/fleet -agent $(CURDIR)/bin/cilium-agent $(BENCH_FLAGS)

.PHONY: bench-node
bench-node: ## On an emulated node: time to bind vfio-pci and to attach a physical NIC and a macvlan device, beside the kernel's share, and throughput under a policy.
	$(MAKE) test-e2e AREA=kernel E2E_FLAGS='-test.run NONE -test.bench OnNode -test.benchtime 1x'

.PHONY: bench-failover
bench-failover: ## On namespace nodes: what the clients of a Service's address lose beside those of keepalived, and an idle agent with 100 standbys. Needs root.
	$(MAKE) test-e2e AREA=failover

.PHONY: bench-lab
bench-lab: build lab ## What the driver costs a pod, on an emulated node, as a table; BENCH_FLAGS="--compare DIR" for another build's agent beside it, "--kinds macvlan,none" for whereabouts alone. Half an hour.
	$(GO) run ./test/benchlab $(BENCH_FLAGS)

##@ Demo and clean-up

# $(call step,N of M,TEXT) announces a step.
step = @printf '\n==> Step %s: %s\n' "$(1)" "$(2)"

.PHONY: demo
demo: ## Boot a cluster with emulated SR-IOV, use the driver in it, and leave it up. NODES=2 for two nodes.
	$(call step,1 of 5,check this machine)
	@test/preflight.sh $@
	$(call step,2 of 5,build the driver's images)
	@$(MAKE) --no-print-directory images IMAGE_ARCHS=$(or $(NETWORKDRIVER_LAB_ARCH),amd64) OMIT=%/kubectl-ndev
	$(call step,3 of 5,build Helm and the command-line tools)
	@$(MAKE) --no-print-directory $(HELM) bin/kubectl-ndev $(LAB)
	$(call step,4 of 5,build Kubernetes and the node's disk)
	@$(GO) run ./test/demo --build-only
	$(call step,5 of 5,boot the cluster and connect two pods)
	@$(GO) run ./test/demo --nodes $(NODES)

.PHONY: demo-cilium
demo-cilium: ## Boot an emulated node with the real Cilium, enable the driver inside it, and give a pod a VF.
	$(call step,1 of 3,check this machine)
	@test/preflight.sh $@
	$(call step,2 of 3,build Helm and the command-line tools)
	@$(MAKE) --no-print-directory setup $(HELM) bin/kubectl-ndev $(LAB)
	$(call step,3 of 3,build Kubernetes and Cilium; then boot the cluster and use the driver)
	@$(GO) run ./test/demo --cilium $(DEMO_FLAGS)

.PHONY: demo-down
demo-down: $(LAB) ## Stop the demo's cluster.
	$(LAB) down

# Like make install, this also runs on macOS. The tag changes with the code, so that a second run replaces the pods.
.PHONY: kind
kind: ## Create a kind cluster, install the driver in it without a registry, and ping between two pods.
	$(call step,1 of 4,create the cluster)
	@$(IN_KIND) test/demo/kind.sh create
	$(call step,2 of 4,build and load the driver's images)
	@$(MAKE) --no-print-directory images IMAGES=$(KIND_DIR) IMAGE_ARCHS=$$($(GO) env GOHOSTARCH) \
		IMAGE_TAG=$(PUSH_VERSION) OMIT=%/kubectl-ndev
	@$(IN_KIND) test/demo/kind.sh load $(KIND_DIR)/*.tar
	$(call step,3 of 4,build Helm and the kubectl plugin)
	@$(MAKE) --no-print-directory $(HELM) bin/kubectl-ndev
	$(call step,4 of 4,install the driver and connect two pods)
	@$(IN_KIND) TRIAL_TAG=$(PUSH_VERSION) test/demo/trial.sh
	@printf '\nThe cluster stays up until make kind-down. To use it, run:\n%s\n' 'export $(IN_KIND) PATH="$(CURDIR)/bin:$$PATH"'

.PHONY: kind-down
kind-down: ## Delete the cluster of make kind.
	@$(IN_KIND) test/demo/kind.sh delete

.PHONY: clean
clean: ## Remove build output; the lab's cache stays.
	rm -rf bin _out

# A target is listed if it has a "##" comment. Give none to a target that only other targets or the workflows make.
.PHONY: help
help:
	@awk -F ':.*## ' '/^##@ / { printf "\n%s\n", substr($$0, 5) } /^[a-z0-9-]+:.*## / { printf "  %-26s%s\n", $$1, $$2 }' $(MAKEFILE_LIST)
