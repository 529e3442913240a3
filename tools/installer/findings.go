// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/podexec"
)

const (
	agentContainer = "cilium-agent"
	parallelChecks = 16
)

// nodeReport is the part of checkreport.Report that the installer shows.
type nodeReport struct {
	NRI string
	PFs []struct {
		Address, Interface, Driver string
		MaxVFs                     int
	}
	Findings []struct{ Severity, Subject, Message string }
}

// reportFindings prints the result of each agent's check of its node. It fails if an agent finds an error.
func (c *cluster) reportFindings(ctx context.Context, out io.Writer, namespace string) error {
	pods, err := c.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: agentSelector})
	if err != nil {
		return fmt.Errorf("list the agents: %w", err)
	}
	reports := make([]nodeReport, len(pods.Items))
	errs := make([]error, len(pods.Items))
	var checks errgroup.Group
	checks.SetLimit(parallelChecks)
	for i := range pods.Items {
		checks.Go(func() error {
			reports[i], errs[i] = c.checkNode(ctx, &pods.Items[i])
			return nil
		})
	}
	_ = checks.Wait() // The errors are in errs.

	facts := byNodes{}
	warnings := byNodes{}
	failures := byNodes{}
	unconfigured := 0
	for i, report := range reports {
		node := pods.Items[i].Spec.NodeName
		if errs[i] != nil {
			warnings.add(node, "cannot ask the agent: %v", errs[i])
			continue
		}
		facts.add(node, "NRI: %s", report.NRI)
		facts.add(node, "NICs: %s", report.nics())
		for _, f := range report.Findings {
			switch {
			case f.Severity == "Error":
				failures.add(node, "%s: %s", f.Subject, f.Message)
			case f.Subject == "pools":
				unconfigured++
			case f.Subject != "SR-IOV": // The list of NICs shows that, and most networks need no VFs.
				warnings.add(node, "%s: %s", f.Subject, f.Message)
			}
		}
	}
	fmt.Fprintln(out, "\nThe agents report:")
	for _, lines := range [][]string{facts.lines("  "), warnings.lines("  Warning: "), failures.lines("  Error: ")} {
		for _, line := range lines {
			fmt.Fprintln(out, line)
		}
	}
	if len(failures) > 0 {
		return errors.New("the driver is installed, but some nodes report an error")
	}
	if unconfigured > 0 && unconfigured == len(reports) {
		fmt.Fprintln(out, "No node publishes devices yet. Create a network, such as: kubectl ndev create lan --dhcp")
	}
	return nil
}

func (r nodeReport) nics() string {
	var nics []string
	for _, pf := range r.PFs {
		vfs := "no SR-IOV"
		if pf.MaxVFs > 0 {
			vfs = fmt.Sprintf("up to %d VFs", pf.MaxVFs)
		}
		name, driver := cmp.Or(pf.Interface, pf.Address), cmp.Or(pf.Driver, "no driver")
		nics = append(nics, fmt.Sprintf("%s (%s, %s)", name, driver, vfs))
	}
	return cmp.Or(strings.Join(nics, ", "), "none on the PCI bus, so no SR-IOV")
}

func (c *cluster) checkNode(ctx context.Context, pod *corev1.Pod) (report nodeReport, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	// The command fails if its report has an error, so only a missing report counts as a failure.
	output, err := c.exec(ctx, pod, []string{"cilium-dbg", "networkdriver", "check", "--output=json"})
	if invalid := json.Unmarshal(output, &report); invalid != nil {
		return report, cmp.Or(err, invalid)
	}
	return report, nil
}

func (c *cluster) execInAgent(ctx context.Context, pod *corev1.Pod, command []string) ([]byte, error) {
	agent := podexec.Container{
		Config: c.config, Kube: c.client, Namespace: pod.Namespace, Pod: pod.Name, Name: agentContainer,
	}
	return agent.Output(ctx, command)
}
