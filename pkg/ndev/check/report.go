// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package check

import (
	"fmt"
	"io"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/ndev/connectivity"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Part is a kind of test.
type Part string

// The parts appear in JSON output and must not change.
const (
	PartNode   Part = "node"
	PartWiring Part = "network"
	PartDevice Part = "device"
)

// The outcomes of a [Result].
const Passed, Failed, Skipped = connectivity.Passed, connectivity.Failed, connectivity.Skipped

// Report is the result of a check.
type Report struct {
	metav1.TypeMeta `json:",inline"`

	Results []Result `json:"results"`

	// asked are the parts that the user has asked for.
	asked []Part
}

// Result is that of one test. Subject and Details have the cluster's names and addresses.
type Result struct {
	Part    Part                 `json:"part"`
	Subject string               `json:"subject"`
	Outcome connectivity.Outcome `json:"outcome"`
	Seconds float64              `json:"seconds,omitempty"`
	Details []string             `json:"details,omitempty"`
	// A test that has run to its end has one of these reports.
	Node   *checkreport.Report       `json:"node,omitempty"`
	Device *checkreport.DeviceReport `json:"device,omitempty"`
	Wiring *connectivity.Report      `json:"wiring,omitempty"`

	// info describes a node, and card and isVF describe a device.
	info corev1.NodeSystemInfo
	card card
	isVF bool
}

func newReport() *Report {
	return &Report{TypeMeta: metav1.TypeMeta{APIVersion: inventory.APIVersion, Kind: "CheckReport"},
		asked: []Part{PartNode}}
}

// DeepCopyObject implements [runtime.Object]. A shallow copy is enough for printers.
func (r *Report) DeepCopyObject() runtime.Object { return new(*r) }

func (r *Report) of(part Part) (results []Result) {
	for _, result := range r.Results {
		if result.Part == part {
			results = append(results, result)
		}
	}
	return results
}

func count(results []Result, outcome connectivity.Outcome) (n int) {
	for _, result := range results {
		if result.Outcome == outcome {
			n++
		}
	}
	return n
}

func tally(count func(connectivity.Outcome) int) string {
	return fmt.Sprintf("%d passed, %d failed, %d skipped", count(Passed), count(Failed), count(Skipped))
}

func (r *Report) summary(part Part) string {
	results := r.of(part)
	return tally(func(outcome connectivity.Outcome) int { return count(results, outcome) })
}

func (r *Report) cardsByPort() map[port]card {
	cards := map[port]card{}
	for _, result := range r.Results {
		if result.Node != nil {
			for _, pf := range result.Node.PFs {
				cards[port{result.Subject, pf.Interface}] = cardOf(pf)
			}
		}
	}
	return cards
}

// Err returns an error if a test has failed, or if no test of a part has passed.
func (r *Report) Err() error {
	if failed := count(r.Results, Failed); failed > 0 {
		return fmt.Errorf("%s failed", advice.Count(failed, "test"))
	}
	for _, part := range r.asked {
		if count(r.of(part), Passed) == 0 {
			return fmt.Errorf("no %s was tested", part)
		}
	}
	return nil
}

// Print writes the results. Those with the same outcome and details share their lines, so that many nodes take few.
func (r *Report) Print(w io.Writer) error {
	var page strings.Builder
	for _, part := range r.asked {
		var alike []Result
		subjects := map[string][]string{}
		keyOf := func(result Result) string { return fmt.Sprintf("%s %q", result.Outcome, result.Details) }
		for _, result := range r.of(part) {
			key := keyOf(result)
			if subjects[key] == nil {
				alike = append(alike, result)
			}
			subjects[key] = append(subjects[key], result.Subject)
		}
		for _, result := range alike {
			fmt.Fprintf(&page, "%-8s %s %s\n", result.Outcome, part, advice.Safe(advice.Some(subjects[keyOf(result)])))
			for _, detail := range result.Details {
				fmt.Fprintf(&page, "%-8s %s\n", "", advice.Safe(strings.ReplaceAll(detail, "\n", "; ")))
			}
		}
	}
	page.WriteString("\n")
	for _, part := range r.asked {
		fmt.Fprintf(&page, "%-9s %s\n", part+"s:", r.summary(part))
	}
	_, err := io.WriteString(w, page.String())
	return err
}
