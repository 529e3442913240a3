// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package check

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/version"
)

// Markdown returns a page that a user can publish. Messages can quote anything, so the page takes only fixed fields:
// never the subject or the details of a result, and no name, address, VLAN or reason of the reports.
func (r *Report) Markdown() string {
	p := &page{}
	fmt.Fprintf(p, "# Cilium Network Driver: results of kubectl ndev check\n\nPlugin: %s\n", cell(version.String()))
	p.table("Summary", "Test", "Results")
	for _, part := range []Part{PartNode, PartDevice, PartWiring} {
		if slices.Contains(r.asked, part) {
			p.row(part+"s", r.summary(part))
		} else {
			p.row(part+"s", "not run")
		}
	}
	p.nodes(r.of(PartNode))
	p.cards(r.of(PartNode))
	p.devices(r.of(PartDevice))
	p.networks(r.of(PartWiring))
	return p.String()
}

type page struct{ strings.Builder }

// markup matches what could end a cell, or become a link, a mention or HTML.
var markup = regexp.MustCompile(`[^\w .,:+()/~-]`)

func cell(value any) string {
	return cmp.Or(markup.ReplaceAllString(strings.ReplaceAll(fmt.Sprint(value), "://", " "), "?"), "-")
}

func line(cells ...any) string {
	var text strings.Builder
	for _, value := range cells {
		text.WriteString("| " + cell(value) + " ")
	}
	return text.String()
}

func (p *page) row(cells ...any) { p.WriteString(line(cells...) + "|\n") }

func (p *page) table(title string, columns ...any) {
	fmt.Fprintf(p, "\n## %s\n\n", title)
	p.row(columns...)
	p.WriteString(strings.Repeat("|---", len(columns)) + "|\n")
}

func seconds(s float64) string { return fmt.Sprintf("%.1f s", s) }

func (p *page) nodes(results []Result) {
	p.table("Nodes", "Agent", "Kubernetes", "Runtime", "Kernel", "Architecture", "IOMMU", "RDMA mode", "Result",
		"Findings", "Nodes", "Longest time")
	nodes := map[string]int{}
	longest := map[string]float64{}
	for _, r := range results {
		n := cmp.Or(r.Node, &checkreport.Report{})
		alike := line(n.Version, r.info.KubeletVersion, r.info.ContainerRuntimeVersion, n.Kernel, r.info.Architecture,
			n.IOMMU, n.RDMAMode, r.Outcome, len(n.Findings))
		nodes[alike]++
		longest[alike] = max(longest[alike], r.Seconds)
	}
	for _, alike := range slices.Sorted(maps.Keys(nodes)) {
		p.WriteString(alike)
		p.row(nodes[alike], seconds(longest[alike]))
	}
}

func (p *page) cards(results []Result) {
	p.table("Cards", "PCI ID", "Driver", "Firmware", "Mode", "Most VFs", "Ports")
	ports := map[string]int{}
	for _, r := range results {
		if r.Node == nil {
			continue
		}
		for _, pf := range r.Node.PFs {
			ports[line(pf.ID, pf.Driver, pf.Firmware, pf.Mode, pf.MaxVFs)]++
		}
	}
	for _, alike := range slices.Sorted(maps.Keys(ports)) {
		p.WriteString(alike)
		p.row(ports[alike])
	}
}

func (p *page) devices(results []Result) {
	for _, r := range results {
		if r.Outcome == Skipped {
			continue
		}
		kind := "Physical NIC"
		if r.isVF {
			kind = "VF"
		}
		p.table(fmt.Sprintf("%s of %s, firmware %s: %s in %s", kind, cell(r.card), cell(r.card.firmware), r.Outcome,
			seconds(r.Seconds)), "Feature", "Result", "Frame passed", "Restored", "Time")
		if r.Device != nil {
			for _, f := range r.Device.Results {
				p.row(f.Feature, f.Verdict(), yesNo(f.FramePassed), yesNo(f.Restored),
					seconds((f.Prepare + f.Attach + f.Detach + f.Release).Seconds()))
			}
		}
		fmt.Fprintf(p, "\n%s\n", checkreport.Legend)
	}
}

func yesNo(is bool) string {
	if is {
		return "yes"
	}
	return "no"
}

func (p *page) networks(results []Result) {
	results = slices.DeleteFunc(results, func(r Result) bool { return r.Outcome == Skipped })
	if len(results) == 0 {
		return
	}
	p.table("Wiring", "Network", "Result", "Ports", "Causes", "Time")
	for n, r := range results {
		var ports string
		var causes []string
		if r.Wiring != nil {
			ports = tally(r.Wiring.Count)
			for _, f := range r.Wiring.Findings {
				causes = append(causes, string(f.Cause))
			}
		}
		slices.Sort(causes)
		p.row(n+1, r.Outcome, ports, strings.Join(slices.Compact(causes), ", "), seconds(r.Seconds))
	}
}
