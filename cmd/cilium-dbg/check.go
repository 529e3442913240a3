// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/debug"
)

func checkCommand(program func() debug.Client, output *format) *cobra.Command {
	var request checkreport.DeviceRequest
	cmd := &cobra.Command{
		Use: "check", Short: "Report what would keep the driver from working on this node, or test one device",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case cmd.Flags().Changed("device"):
				return checkDevice(cmd, program(), request, *output)
			case cmd.Flags().Changed("vlan"):
				return errors.New("--vlan: is only for the test of a device; also set --device")
			}
			report, err := program().CheckNode(cmd.Context())
			if err == nil {
				err = printAs(*output, cmd.OutOrStdout(), report, printNodeReport)
			}
			if err == nil && report.Failed() {
				err = errors.New("the node does not work as it is configured")
			}
			return err
		},
	}
	cmd.Flags().StringVar(&request.Device, "device", "",
		"Take this free device, and another free VF of its PF and pool, out of service and test each feature")
	cmd.Flags().IntVar(&request.VLAN, "vlan", checkreport.DefaultVLAN, "An unused VLAN for the tests that need one")
	return cmd
}

func checkDevice(cmd *cobra.Command, agent debug.Client, request checkreport.DeviceRequest, output format) error {
	fmt.Fprintln(cmd.ErrOrStderr(), "The test of a device can take a few minutes.")
	report, err := agent.CheckDevice(cmd.Context(), request)
	if err == nil {
		err = printAs(output, cmd.OutOrStdout(), report, printDeviceReport)
	}
	switch {
	case err != nil:
		return err
	case !report.Restored():
		return fmt.Errorf("a device is not restored; if %s networkdriver lists it as Releasing or Failed, the "+
			"agent keeps trying, and otherwise you have to undo the differences listed above", cmd.Root().Name())
	case report.Failed():
		return fmt.Errorf("a feature has failed; report that with the output of %s bugreport",
			cmd.Root().Name())
	}
	return nil
}

func printNodeReport(w io.Writer, r checkreport.Report) error {
	table := newTable(w)
	fmt.Fprintf(table, "Kernel:\t%s\nIOMMU:\t%s\nNRI:\t%s\nCDI:\t%s\nRDMA mode:\t%s\n",
		r.Kernel, r.IOMMU, r.NRI, r.CDI, r.RDMAMode)
	fmt.Fprintln(table, "\nPF\tINTERFACE\tDRIVER\tFIRMWARE\tMODE\tLINK\tVFS")
	for _, pf := range r.PFs {
		vfs := "-"
		if pf.MaxVFs > 0 {
			vfs = fmt.Sprintf("%d/%d", pf.VFs, pf.MaxVFs)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			pf.Address, dash(pf.Interface), dash(pf.Driver), dash(pf.Firmware), dash(pf.Mode), dash(pf.Link), vfs)
	}
	fmt.Fprintln(table)
	for _, f := range r.Findings {
		fmt.Fprintf(table, "%s: %s: %s\n", f.Severity, f.Subject, oneLine(f.Message))
	}
	if len(r.Findings) == 0 {
		fmt.Fprintln(table, "No problems found.")
	}
	return table.Flush()
}

func printDeviceReport(w io.Writer, r checkreport.DeviceReport) error {
	table := newTable(w)
	peer := r.Peer
	if peer == "" {
		peer = "none; the test of frames needs a second free VF of the same PF and pool"
	}
	fmt.Fprintf(table, "Device:\t%s (%s)\nPeer:\t%s\n", r.Device, r.Driver, peer)
	fmt.Fprintln(table, "\nFEATURE\tRESULT\tFRAME\tPREPARE\tATTACH\tDETACH\tRELEASE")
	for _, result := range r.Results {
		frame := "-"
		if result.FramePassed {
			frame = "passed"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", result.Feature, result.Verdict(), frame,
			millis(result.Prepare), millis(result.Attach), millis(result.Detach), millis(result.Release))
	}
	fmt.Fprintf(table, "\n%s\n", checkreport.Legend)
	for _, result := range r.Results {
		for _, finding := range result.Findings() {
			fmt.Fprintln(table, oneLine(finding))
		}
	}
	if r.Restored() {
		fmt.Fprintln(table, "The device is restored.")
	}
	return table.Flush()
}

func newTable(w io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(w, 0, 0, 3, ' ', 0) }

func oneLine(text string) string { return strings.ReplaceAll(text, "\n", "; ") }

// millis formats the duration of a step, which is 0 if the step did not run.
func millis(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return fmt.Sprintf("%dms", d.Round(time.Millisecond).Milliseconds())
}
