// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/test/cputime"
)

// podResult holds the times for one pod in seconds, and the agent's memory afterwards in bytes. A field that does not
// apply is 0.
type podResult struct {
	Start, End                                  float64 // from created to Running, and from deleted to gone, as seen in the API
	Controller, Scheduler                       float64 // until the pod has its claim, and from then until it has a node
	RunSandbox, CreateContainer, StartContainer float64 // measured by containerd
	Prepare, Unprepare                          float64 // the agent's handling of kubelet's calls
	Attach, Detach                              float64 // the agent's handling of NRI calls; included in the sandbox times
	Requests                                    float64 // the agent's requests to the API server
	Memory                                      float64
	CPU, EndCPU                                 cputime.Times // the node's, during Start and End
}

// row is a row of a table.
type row struct {
	title string
	scale float64
	of    func(podResult) float64
}

func rows() []row {
	all := []row{
		{"Created until Running, ms", 1000, startTime},
		{"- claim controller", 1000, func(l podResult) float64 { return l.Controller }},
		{"- scheduler", 1000, func(l podResult) float64 { return l.Scheduler }},
		{"- Prepare", 1000, func(l podResult) float64 { return l.Prepare }},
		{"- RunPodSandbox, with the attach", 1000, func(l podResult) float64 { return l.RunSandbox }},
		{"- CreateContainer, with CDI", 1000, func(l podResult) float64 { return l.CreateContainer }},
		{"- StartContainer, with the gate hook", 1000, func(l podResult) float64 { return l.StartContainer }},
		{"- kubelet, around these calls", 1000, func(l podResult) float64 {
			return l.Start - l.Controller - l.Scheduler - l.Prepare - l.RunSandbox - l.CreateContainer - l.StartContainer
		}},
		{"CPU time until Running, ms", 1000, startCPU},
	}
	for _, p := range cputime.Processes {
		all = append(all, row{"- " + p.Title, 1000, func(l podResult) float64 { return l.CPU[p.Title] }})
	}
	all = append(all, row{"CPU time until gone, ms", 1000, lifeCPU})
	for _, p := range cputime.Processes {
		all = append(all, row{"- " + p.Title, 1000, func(l podResult) float64 { return l.cpuOf(p.Title) }})
	}
	return append(all, []row{
		{"Deleted until gone, ms", 1000, func(l podResult) float64 { return l.End }},
		{"Attach, ms", 1000, func(l podResult) float64 { return l.Attach }},
		{"Detach, ms", 1000, func(l podResult) float64 { return l.Detach }},
		{"Unprepare, ms", 1000, func(l podResult) float64 { return l.Unprepare }},
		{"The agent's API requests", 1, func(l podResult) float64 { return l.Requests }},
		{"The agent's memory, MiB", 1.0 / (1 << 20), func(l podResult) float64 { return l.Memory }},
	}...)
}

func startTime(l podResult) float64 { return l.Start }
func startCPU(l podResult) float64  { return l.CPU.Total() }
func lifeCPU(l podResult) float64   { return l.CPU.Total() + l.EndCPU.Total() }
func driverCPU(l podResult) float64 { return l.cpuOf("driver") + l.cpuOf("gate hook") }

// cpuOf returns the CPU time of one of [cputime.Processes] from the pod's creation until it is gone.
func (l podResult) cpuOf(process string) float64 { return l.CPU[process] + l.EndCPU[process] }

// results holds the pod results in chronological order, by setup and kind of pod.
type results map[string]map[string][]podResult

func (f results) add(setup, kind string, l podResult) {
	if f[setup] == nil {
		f[setup] = map[string][]podResult{}
	}
	f[setup][kind] = append(f[setup][kind], l)
}

// save writes the results and their table to the directory.
func (f results) save(dir string) error {
	data, err := json.MarshalIndent(f, "", " ")
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, "figures.json"), data, 0o644),
		os.WriteFile(filepath.Join(dir, "table.md"), []byte(f.table()), 0o644))
}

// table returns a table of medians for each kind of pod, with a column for each setup.
func (f results) table() string {
	var b strings.Builder
	for _, k := range kinds {
		setups := slices.DeleteFunc([]string{thisBuild, otherBuild, cniPlugins, emptyDriver, kernelAlone},
			func(setup string) bool { return len(f[setup][k.name]) == 0 })
		if len(setups) == 0 {
			continue
		}
		fmt.Fprintf(&b, "\n| %s, median of %d | %s |\n|%s\n", k.title, len(f[thisBuild][k.name]),
			strings.Join(setups, " | "), strings.Repeat("---|", len(setups)+1))
		for _, r := range rows() {
			fmt.Fprintf(&b, "| %s |", r.title)
			for _, setup := range setups {
				if m := median(valuesOf(f[setup][k.name], r.of)); m != 0 {
					fmt.Fprintf(&b, " %.0f", r.scale*m)
				}
				b.WriteString(" |")
			}
			b.WriteString("\n")
		}
		f.ratios(&b, k.name)
		if k.macvlan {
			f.added(&b, k.name)
		}
	}
	return b.String()
}

// ratios compares each build with the floor, which is the empty driver plus the kernel's moves.
func (f results) ratios(b *strings.Builder, kind string) {
	for _, setup := range []string{thisBuild, otherBuild} {
		starts, empty := valuesOf(f[setup][kind], startTime), valuesOf(f[emptyDriver][kind], startTime)
		if len(starts) == 0 || len(empty) == 0 {
			continue
		}
		low, high := interval(starts, empty)
		fmt.Fprintf(b, "\n%s: %.2f of the empty driver's start time (95%% interval: %.2f to %.2f).\n"+
			"CPU time above the floor at equal speed: %.0f ms on the node, %.0f ms in the driver and its hook.\n",
			setup, median(starts)/median(empty), low, high,
			1000*f.aboveFloor(setup, kind, lifeCPU), 1000*f.aboveFloor(setup, kind, driverCPU))
	}
}

// added reports what each side adds to the start of a pod without a second network.
func (f results) added(b *strings.Builder, kind string) {
	without := median(valuesOf(f[thisBuild][plain], startTime))
	usualWorkers := median(valuesOf(f[thisBuild][plain], func(l podResult) float64 { return l.CPU["kernel workers"] }))
	ownCPU := func(l podResult) float64 {
		return l.CPU["driver"] + l.CPU["gate hook"] + l.CPU["macvlan plugin"] + l.CPU["whereabouts"] +
			l.CPU["kernel workers"] - usualWorkers
	}
	for _, setup := range []string{thisBuild, otherBuild, cniPlugins, emptyDriver} {
		if starts := valuesOf(f[setup][kind], startTime); len(starts) > 0 && without != 0 {
			fmt.Fprintf(b, "\n%s: adds %.0f ms to the %.0f ms of a pod without a second network.\n"+
				"Its programs and the added kernel workers use %.0f ms of CPU time until the pod runs.\n",
				setup, 1000*(median(starts)-without), 1000*without, 1000*median(valuesOf(f[setup][kind], ownCPU)))
		}
	}
}

// aboveFloor returns the median seconds of CPU time that a setup needs more than the floor. The speed of a shared
// machine varies by more than that, so each result is scaled by containerd's shims, whose work no driver changes.
func (f results) aboveFloor(setup, kind string, cpu func(podResult) float64) float64 {
	shims := func(l podResult) float64 { return l.cpuOf("shim") }
	usual := median(valuesOf(f[emptyDriver][kind], shims))
	scaled := func(l podResult) float64 { return cpu(l) * usual / shims(l) }
	return median(valuesOf(f[setup][kind], scaled)) - median(valuesOf(f[emptyDriver][kind], scaled)) -
		median(valuesOf(f[kernelAlone][kind], cpu))
}

func valuesOf(pods []podResult, of func(podResult) float64) []float64 {
	var values []float64
	for _, l := range pods {
		values = append(values, of(l))
	}
	return values
}

// median returns the median, or 0 if there are no values.
func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[middle]
	}
	return (sorted[middle-1] + sorted[middle]) / 2
}

// interval returns the 95% confidence interval for the ratio of the medians of two series, by paired bootstrap
// resampling.
func interval(a, b []float64) (low, high float64) {
	const draws = 2000
	pairs := min(len(a), len(b))
	random := rand.New(rand.NewPCG(1, 1)) // a fixed seed makes the table reproducible
	ratios := make([]float64, draws)
	drawnA := make([]float64, pairs)
	drawnB := make([]float64, pairs)
	for i := range ratios {
		for j := range pairs {
			k := random.IntN(pairs)
			drawnA[j] = a[k]
			drawnB[j] = b[k]
		}
		ratios[i] = median(drawnA) / median(drawnB)
	}
	slices.Sort(ratios)
	return ratios[draws*25/1000], ratios[draws*975/1000]
}
