// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"fmt"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/test/otherdriver"
)

// emptyFlag makes this program a DRA driver that does nothing. Its pods show what Kubernetes itself spends on a claim.
const emptyFlag, emptyDriverName = "empty", "empty.networkdriver.test"

func runEmptyDriver(ctx context.Context, node string) error {
	driver := otherdriver.Driver{Name: emptyDriverName}
	for i := range vfCount {
		driver.Devices = append(driver.Devices, resourceapi.Device{Name: fmt.Sprint("device", i)})
	}
	return driver.Run(ctx, node)
}
