// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package check

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/problem"
)

// card is a kind of card. It has nothing that identifies a cluster.
type card struct{ id, driver, firmware, mode string }

func cardOf(pf checkreport.PF) card { return card{pf.ID, pf.Driver, pf.Firmware, pf.Mode} }

func (c card) String() string { return strings.TrimSpace(c.driver + " " + c.id) }

// port is a PF or a physical NIC.
type port struct{ node, name string }

func portOf(d inventory.ListedDevice) port { return port{d.Node, cmp.Or(d.PF, d.HostInterface)} }

func nameOf(d inventory.ListedDevice) string { return d.Node + "/" + d.Device }

func (c *checker) planDevices(ctx context.Context) ([]step, error) {
	if !c.Devices && len(c.Named) == 0 {
		return nil, nil
	}
	c.report.asked = append(c.report.asked, PartDevice)
	all, err := c.cluster.Devices(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(d inventory.ListedDevice) bool {
		return !devicekind.Of(d.Manager).IsHardware || d.Pool == ""
	})
	chosen, err := findNamed(all, c.Named)
	if err != nil {
		return nil, err
	}
	cards := c.report.cardsByPort()
	if c.Devices {
		chosen = append(chosen, c.chooseVFs(all, chosen, cards)...)
	}
	var steps []step
	for _, d := range chosen {
		kind := cards[portOf(d)]
		taken := "the physical NIC " + d.HostInterface
		if isVF(d) {
			taken = "this VF of " + d.PF + " and one more"
		}
		steps = append(steps, step{
			part: PartDevice, subject: nameOf(d),
			plan: fmt.Sprintf("Device %s (%s): take %s out of service for a few minutes, "+
				"and send frames, untagged and in VLAN %d.", nameOf(d), kind, taken, c.VLAN),
			run: func(ctx context.Context) []Result { return c.checkDevice(ctx, d, kind) },
		})
	}
	return steps, nil
}

// findNamed accepts the name of a device in the slices, or that of its interface.
func findNamed(all []inventory.ListedDevice, names []string) (found []inventory.ListedDevice, _ error) {
	for _, name := range names {
		i := slices.IndexFunc(all, func(d inventory.ListedDevice) bool {
			return name == nameOf(d) || (d.HostInterface != "" && name == d.Node+"/"+d.HostInterface)
		})
		switch {
		case i < 0:
			return nil, problem.Errorf("--device: %q is no VF or physical NIC in a pool", name).
				Fix("pass NODE/DEVICE, as kubectl ndev lists them")
		case !isTestable(all[i]):
			return nil, problem.Errorf("--device: %s is in use or unhealthy", name).
				Fix("see kubectl ndev --node %s", all[i].Node)
		}
		found = append(found, all[i])
	}
	return found, nil
}

func isVF(d inventory.ListedDevice) bool { return d.Manager == devicekind.SRIOV }

func isTestable(d inventory.ListedDevice) bool {
	return d.State == inventory.StateFree && len(d.Problems) == 0
}

// chooseVFs returns a VF for each kind of card of which the user has named no device. It skips the kinds without one.
func (c *checker) chooseVFs(all, named []inventory.ListedDevice, cards map[port]card,
) (chosen []inventory.ListedDevice) {
	type group struct {
		port
		pool string
	}
	free := map[group]int{}
	byCard := map[card][]inventory.ListedDevice{}
	var kinds []card
	for _, d := range all {
		kind, isKnown := cards[portOf(d)]
		if !isKnown {
			continue // The check of its node has failed.
		}
		if byCard[kind] == nil {
			kinds = append(kinds, kind)
		}
		byCard[kind] = append(byCard[kind], d)
		if isVF(d) && isTestable(d) {
			free[group{portOf(d), d.Pool}]++
		}
	}
	if len(kinds) == 0 && len(named) == 0 {
		c.skip(PartDevice, "all", "no pool of a checked node has a VF or a physical NIC")
	}
	for _, kind := range kinds {
		// The fullest group has a peer for the frames, and loses the least. The scheduler allocates its last VF last.
		var best inventory.ListedDevice
		most := 0
		for _, d := range slices.Backward(byCard[kind]) {
			if n := free[group{portOf(d), d.Pool}]; isTestable(d) && n > most {
				best = d
				most = n
			}
		}
		nic := slices.IndexFunc(byCard[kind], func(d inventory.ListedDevice) bool { return !isVF(d) && isTestable(d) })
		covers := func(d inventory.ListedDevice) bool { return cards[portOf(d)] == kind && (isVF(d) || most == 0) }
		switch {
		case slices.ContainsFunc(named, covers):
		case most > 0:
			chosen = append(chosen, best)
		case nic >= 0:
			c.skip(PartDevice, kind.String(), "a physical NIC is tested only by name; pass --device "+
				nameOf(byCard[kind][nic]))
		default:
			c.skip(PartDevice, kind.String(), "no such card has a free and healthy device")
		}
	}
	return chosen
}

// checkDevice is not interrupted, because the agent would go on without its client, and nobody would learn whether it
// has restored the device.
func (c *checker) checkDevice(ctx context.Context, d inventory.ListedDevice, kind card) []Result {
	r := Result{Part: PartDevice, Subject: nameOf(d), Outcome: Passed, card: kind, isVF: isVF(d)}
	var report checkreport.DeviceReport
	done := make(chan error)
	go func() {
		var err error
		report, err = c.cluster.CheckDevice(context.WithoutCancel(ctx), d.Node, d.Device)
		done <- err
	}()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		c.say("Waiting until the agent has restored %s, which it also does if you press Ctrl-C again", r.Subject)
		err = <-done
	}
	if err != nil {
		r.couldNotTest(context.WithoutCancel(ctx), err)
		return []Result{r}
	}
	r.Device = &report
	r.Details = describe(report.Results)
	if !report.Restored() {
		r.Details = append(r.Details, "the device is not restored; see kubectl ndev --node "+d.Node)
	}
	works := slices.ContainsFunc(report.Results,
		func(f checkreport.Result) bool { return f.Outcome == checkreport.Works })
	hasSent := slices.ContainsFunc(report.Results, func(f checkreport.Result) bool { return f.FramePassed })
	if report.Failed() || !report.Restored() || !works {
		r.Outcome = Failed
	}
	switch {
	case report.Peer != "" && (hasSent || r.Outcome == Failed):
	case report.Peer != "":
		return []Result{r, skipped(PartDevice, r.Subject, "its frames were not tested, which needs Ethernet and, in "+
			"switchdev mode, representors that are up in one switch; pass --wiring to send frames")}
	case !r.isVF:
		return []Result{r, skipped(PartDevice, r.Subject,
			"its frames were not tested, because a physical NIC has no peer on its node; pass --wiring to send frames")}
	case r.Outcome == Passed:
		r.Outcome = Skipped
		r.Details = append(r.Details,
			"its frames were not tested, which needs a second free VF of the same PF and pool")
	}
	return []Result{r}
}

// describe lists the features that work by their verdicts, and then the reasons and notes.
func describe(features []checkreport.Result) []string {
	var proved, accepted, lines, findings []string
	for _, f := range features {
		switch f.Verdict() {
		case checkreport.Proved:
			proved = append(proved, f.Feature)
		case checkreport.Accepted:
			accepted = append(accepted, f.Feature)
		}
		findings = append(findings, f.Findings()...)
	}
	if len(proved) > 0 {
		lines = append(lines, "proved by frames: "+strings.Join(proved, ", "))
	}
	if len(accepted) > 0 {
		lines = append(lines, "only accepted by the card: "+strings.Join(accepted, ", "))
	}
	return append(lines, findings...)
}
