// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/pkg/multus/convert"
	"github.com/cilium/networkdriver/pkg/ndev/dryrun"
)

func newPodChecker(objects []runtime.Object) convert.PodChecker { return dryrun.New(objects) }
