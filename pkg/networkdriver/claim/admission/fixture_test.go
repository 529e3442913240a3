// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import "github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"

// partialChecker returns a Checker for the test of one check, which needs only some of the dependencies.
func partialChecker(p Params) *Checker { return &Checker{Params: fakenode.Complete(p)} }
