// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cilium/networkdriver/test/lab"
)

// round is the result of injecting a fault once.
type round struct {
	// Seconds is the time from the fault to recovery.
	Seconds float64
	// Failure describes what did not recover. It is empty if the round passed.
	Failure string `json:",omitempty"`
	// Notes are measurements and observations that are not failures.
	Notes []string `json:",omitempty"`
	// Containers counts the containers that started. The report stores only the sum over all rounds.
	Containers containers `json:"-"`
}

// line holds all rounds of one fault.
type line struct {
	Group, Fault, Description string
	Rounds                    []round
}

// reportFile is the content of faults.json.
type reportFile struct {
	Kubernetes, Containerd string
	Seed                   int64
	Containers             containers
	Lines                  map[string]*line
}

// report collects the results and writes them to disk after each round.
type report struct {
	dir string
	// jobs are the faults that this run selected.
	jobs []job
	// over reports whether the time budget is used up.
	over func() bool

	mu   sync.Mutex // guards the fields below and the files
	file reportFile
}

// openReport starts the report for the jobs, or loads the existing one if the run is resumed.
func openReport(o options, jobs []job) (*report, error) {
	r := &report{dir: o.out, jobs: jobs, over: func() bool { return false }, file: reportFile{
		Kubernetes: lab.DefaultKubernetes, Containerd: lab.DefaultContainerd,
		Seed: o.seed, Containers: containers{}, Lines: map[string]*line{},
	}}
	if !o.resume {
		return r, nil
	}
	data, err := os.ReadFile(r.path())
	if errors.Is(err, os.ErrNotExist) {
		return r, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &r.file)
	}
	if err == nil && (r.file.Kubernetes != lab.DefaultKubernetes || r.file.Containerd != lab.DefaultContainerd) {
		err = fmt.Errorf("%s was written with Kubernetes %s and containerd %s; remove it to start again",
			r.path(), r.file.Kubernetes, r.file.Containerd)
	}
	if err != nil {
		return nil, fmt.Errorf("resume the report: %w", err)
	}
	return r, nil
}

func (r *report) path() string { return filepath.Join(r.dir, "faults.json") }

// missing returns how many rounds of the job have not run yet.
func (r *report) missing(j job) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.missingLocked(j)
}

// missingLocked is missing with the lock held.
func (r *report) missingLocked(j job) int {
	if l := r.file.Lines[j.name()]; l != nil {
		return max(0, j.rounds-len(l.Rounds))
	}
	return j.rounds
}

// add records a round, prints it and rewrites the report files.
func (r *report) add(j job, done round) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.file.Lines[j.name()]
	if l == nil {
		l = &line{}
		r.file.Lines[j.name()] = l
	}
	l.Group = j.group
	l.Fault = j.fault
	l.Description = j.description
	done.Seconds = math.Round(done.Seconds*10) / 10
	l.Rounds = append(l.Rounds, done)
	for kind, s := range done.Containers {
		r.file.Containers[kind] = starts{r.file.Containers[kind].All + s.All,
			r.file.Containers[kind].WithoutDevice + s.WithoutDevice}
	}
	state := "ok"
	if done.Failure != "" {
		state = "FAILED: " + done.Failure
	}
	fmt.Printf("%s %-55s %6.1f s  %s %s\n", time.Now().Format(time.TimeOnly), j.name(), done.Seconds, state,
		strings.Join(done.Notes, "; "))
	return r.writeLocked()
}

// write writes faults.json and faults.md.
func (r *report) write() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.writeLocked()
}

// writeLocked is write with the lock held.
func (r *report) writeLocked() error {
	data, err := json.MarshalIndent(r.file, "", " ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(r.path(), append(data, '\n'), 0o644); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.dir, "faults.md"), []byte(r.markdown()), 0o644)
}

// verdict returns an error that names the jobs with a failed round, or nil if there are none.
func (r *report) verdict(jobs []job) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var bad, missing []string
	for _, j := range jobs {
		l := r.file.Lines[j.name()]
		switch {
		case l == nil:
			missing = append(missing, j.name())
		case slices.ContainsFunc(l.Rounds, func(r round) bool { return r.Failure != "" }):
			bad = append(bad, j.name())
		}
	}
	if len(missing) > 0 {
		fmt.Printf("%d faults did not run: %s\n", len(missing), strings.Join(missing, ", "))
	}
	if len(bad) > 0 {
		return fmt.Errorf("the node did not recover from these faults: %s", strings.Join(bad, ", "))
	}
	return nil
}

// header is the introduction of faults.md.
const header = `# Fault injection report

Each round injects one fault on an emulated node. A round counts as recovered if the node returned to its previous
state, every pod had its device, no container that lists a claim started without the device, and no frame left a VF
outside its VLAN. "Seconds" is the minimum, median and maximum time from the fault to recovery, including kubelet's
retry delays. The nodes are emulated, so compare these times only with each other.

`

// markdown returns the content of faults.md.
func (r *report) markdown() string {
	var b strings.Builder
	b.WriteString(header)
	fmt.Fprintf(&b, "The nodes ran in QEMU with Kubernetes %s and containerd %s. The random seed was %d.\n",
		r.file.Kubernetes, r.file.Containerd, r.file.Seed)
	for _, g := range groups {
		var names []string
		for name, l := range r.file.Lines {
			if l.Group == g.name {
				names = append(names, name)
			}
		}
		if len(names) == 0 {
			continue
		}
		order := map[string]int{}
		for i, j := range r.jobs {
			order[j.name()] = i
		}
		slices.SortFunc(names, func(a, b string) int { return cmp.Or(order[a]-order[b], strings.Compare(a, b)) })
		fmt.Fprintf(&b, "\n## %s\n\n", g.title)
		if g.description != "" {
			b.WriteString(g.description + "\n\n")
		}
		b.WriteString("| Fault | Rounds | Recovered | Seconds | Failure |\n|---|---|---|---|---|\n")
		var notes []string
		for _, name := range names {
			l := r.file.Lines[name]
			fmt.Fprintf(&b, "| %s | %d | %d | %s | %s |\n", l.title(), len(l.Rounds), l.recoveredRounds(), l.times(),
				l.failure())
			for _, round := range l.Rounds {
				for _, n := range round.Notes {
					n = "- " + l.title() + ": " + n
					if !slices.Contains(notes, n) {
						notes = append(notes, n)
					}
				}
			}
		}
		if len(notes) > 0 {
			fmt.Fprintf(&b, "\n%s\n", strings.Join(notes, "\n"))
		}
	}
	b.WriteString(r.containersText())
	b.WriteString(r.missingText())
	b.WriteString(notTested)
	return b.String()
}

// notTested ends the report.
const notTested = `
## Not tested

No round fills the entire file system of kubelet or /run, because kubelet then evicts all pods and the runtime fails
before the driver does. Instead, separate faults fill each directory that the driver writes to.
`

// guarantees lists what the driver guarantees for each kind of container, in the order of the report.
var guarantees = []struct{ kind, description, holds string }{
	{"plain app", "lists the claim",
		"never starts without the device, even if the agent is down, hung or disconnected from the runtime"},
	{"sidecar side", "sidecar container that lists the claim", "never starts without the device"},
	{"sidecar app", "lists the claim, after a sidecar", "never starts without the device"},
	{"once init", "init container that lists the claim, `restartPolicy: Never`",
		"never starts without the device; waiting does not fail the pod"},
	{"once app", "lists the claim, `restartPolicy: Never`",
		"never starts without the device; waiting does not fail the pod"},
	{"unlisted app", "does not list the claim",
		"waits while the agent runs; if the agent is down, it starts and gets the device when the agent returns"},
}

// containersText returns the table of container starts over all rounds.
func (r *report) containersText() string {
	all := r.file.Containers
	var b strings.Builder
	b.WriteString("\n## Container starts\n\nThe first command of each container records which interfaces it has.\n\n" +
		"| Container | Started | Without the device | Guarantee |\n|---|---|---|---|\n")
	for _, p := range guarantees {
		fmt.Fprintf(&b, "| %s | %d | %d | %s |\n", p.description, all[p.kind].All, all[p.kind].WithoutDevice, p.holds)
	}
	return b.String()
}

func (l *line) title() string {
	if l.Description != "" {
		return l.Description + ": " + l.Fault
	}
	return l.Fault
}

func (l *line) recoveredRounds() int {
	n := 0
	for _, r := range l.Rounds {
		if r.Failure == "" {
			n++
		}
	}
	return n
}

func (l *line) times() string {
	var seconds []float64
	for _, r := range l.Rounds {
		if r.Failure == "" {
			seconds = append(seconds, r.Seconds)
		}
	}
	if len(seconds) == 0 {
		return "-"
	}
	slices.Sort(seconds)
	if len(seconds) == 1 {
		return fmt.Sprintf("%.0f", seconds[0])
	}
	return fmt.Sprintf("%.0f / %.0f / %.0f", seconds[0], seconds[len(seconds)/2], seconds[len(seconds)-1])
}

// missingText lists the faults of this run that have not completed all their rounds.
func (r *report) missingText() string {
	var b strings.Builder
	for _, j := range r.jobs {
		if missing := r.missingLocked(j); missing > 0 {
			fmt.Fprintf(&b, "- %s: %d of %d\n", (&line{Fault: j.fault, Description: j.description}).title(), missing,
				j.rounds)
		}
	}
	if b.Len() == 0 {
		return ""
	}
	return "\n## Rounds that have not run\n\n" + b.String()
}

// maxFailureLength limits the description of a failure in the report. The round's log has the full text.
const maxFailureLength = 300

func (l *line) failure() string {
	for _, r := range l.Rounds {
		if r.Failure != "" {
			return summary(r.Failure)
		}
	}
	return "none"
}

// summary shortens a failure to one line. Of a diff, it keeps only the changed lines.
func summary(failure string) string {
	lines := strings.Split(failure, "\n")
	parts := lines[:1]
	for _, line := range lines[1:] {
		if strings.HasPrefix(line, "-") || strings.HasPrefix(line, "+") || strings.Contains(line, "STARTED") ||
			strings.Contains(line, "LEFT") {
			parts = append(parts, strings.Join(strings.Fields(line), " "))
		}
	}
	text := strings.NewReplacer("|", "/", "nodestate.Snapshot{", "", "\u00a0", " ").Replace(strings.Join(parts, " "))
	if len(text) > maxFailureLength {
		text = strings.ToValidUTF8(text[:maxFailureLength], "") + " ..."
	}
	return text
}
