// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package types

import (
	"strconv"

	kubetypes "k8s.io/apimachinery/pkg/types"
)

// ShareName returns the local name for the share of a device that the scheduler allocated under the share ID. Without
// an ID, it returns the device's name.
func ShareName(device string, id kubetypes.UID) string {
	if id == "" {
		return device
	}
	return device + "-" + string(id)
}

// NumberedShareName returns the name of a share by its number, starting at 0. If the API server does not support shared
// devices, each share is published as a separate device with this name.
func NumberedShareName(device string, number int) string { return device + "-" + strconv.Itoa(number) }
