// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// Probe returns what this kernel lets the rules do with their drops. The error says what is missing, and the result is
// usable regardless. Probe also loads the modules, for which a pod's start would otherwise wait.
func Probe() (k Kernel, _ error) {
	err := netnamespace.WithTemporary(func(netns string) (errs error) {
		if err := (Kernel{KeepsExamples: true}).try(netns); err != nil {
			errs = fmt.Errorf("keep examples, which needs the kernel module nf_tables: %w", err)
		} else {
			k.KeepsExamples = true
		}
		if err := (Kernel{Logs: true}).try(netns); err != nil {
			return errors.Join(errs, fmt.Errorf("capture them, which needs the kernel modules nft_log and nfnetlink_log: %w", err))
		}
		k.Logs = true
		return errs
	})
	return k, err
}

func (k Kernel) try(netns string) error {
	c, err := dial(netns, Table{Name: fmt.Sprint("probe-", k.Logs)}.id())
	if err != nil {
		return err
	}
	defer c.close()
	if k.KeepsExamples {
		if err := c.addExamplesSet(); err != nil {
			return err
		}
	}
	b := &builder{conn: c, kernel: k}
	b.AddTable(b.table)
	b.rule(b.chain("probe"), b.drop(traffic.PolicyIngress))
	return b.commit()
}
