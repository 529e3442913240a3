// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fakecluster

import (
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
)

// DryRun is a reactor that keeps a fake client from storing objects that are created in a dry run.
func DryRun(action clienttesting.Action) (bool, runtime.Object, error) {
	create, ok := action.(clienttesting.CreateActionImpl)
	return ok && len(create.CreateOptions.DryRun) > 0, create.Object, nil
}
