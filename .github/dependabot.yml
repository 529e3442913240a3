# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

version: 2
updates:
# These modules must agree on their shared dependencies, so one pull request updates them all. It has only security
# fixes, because other updates would change the pinned versions of Kubernetes and containerd.
- package-ecosystem: gomod
  directories: [/, /tools, /integration/cilium, /test/lab/components/*]
  schedule:
    interval: weekly
  open-pull-requests-limit: 0
  groups:
    go:
      applies-to: security-updates
      patterns: ["*"]
- package-ecosystem: github-actions
  directories: [/, /.github/actions/setup]
  schedule:
    interval: monthly
  groups:
    actions:
      patterns: ["*"]
