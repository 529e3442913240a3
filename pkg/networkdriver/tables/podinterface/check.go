// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podinterface

import (
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Check returns an error unless the interface admits the sandbox's containers. If another pod has the
// interface, it also records an event.
func (i Interface) Check(events types.Events, s types.Sandbox) error {
	switch {
	case i.Admits(s.ID):
		return nil
	case i.Stored().PodUID == s.PodUID:
		return fmt.Errorf("%s is not in the sandbox yet", i.Stored().Describe())
	}
	err := tables.InUse(i.Stored())
	events.Warn(s, types.ReasonClaimInUse, problem.Report(err).Error())
	return err
}
