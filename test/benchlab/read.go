// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/cilium/networkdriver/test/cputime"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// mark holds the log sizes and the agent's counters before a pod is created.
type mark struct {
	runtime, audit int64 // the logs' sizes
	agent          counters
	cpu            cputime.Times
}

// read returns the current log sizes and counters.
func (b *bench) read(ctx context.Context) (mark, error) {
	var m mark
	for path, size := range map[string]*int64{b.node.Log(lab.Containerd): &m.runtime,
		b.ControlPlane().AuditLog(): &m.audit} {
		info, err := os.Stat(path)
		if err != nil {
			return m, err
		}
		*size = info.Size()
	}
	var err error
	m.agent, err = b.counters(ctx)
	if err != nil {
		return m, err
	}
	m.cpu, err = cputime.Read(ctx, b.node)
	return m, err
}

// complete adds the measurements from containerd's log, the agent's metrics and the audit log to a pod's result.
func (b *bench) complete(ctx context.Context, l *podResult, before mark, podUID string, k kind) error {
	deadline := time.Now().Add(waitTimeout)
	for {
		log, err := since(b.node.Log(lab.Containerd), before.runtime)
		if err != nil {
			return err
		}
		now, err := b.counters(ctx)
		if err != nil {
			return err
		}
		err = errors.Join(l.sandbox(log, podUID), l.agent(before.agent, now, k))
		if err == nil {
			break
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	audit, err := since(b.ControlPlane().AuditLog(), before.audit)
	if err != nil {
		return err
	}
	l.Requests = float64(requests(audit))
	return nil
}

// since returns the content of a file after the given offset.
func since(path string, size int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if _, err := f.Seek(size, io.SeekStart); err != nil {
		return nil, err
	}
	return io.ReadAll(f)
}

// Containerd logs each call from kubelet twice: on arrival and on completion.
var (
	logTime = regexp.MustCompile(`^time="([^"]+)"`)
	idOf    = regexp.MustCompile(`returns \w+ id \\?"([0-9a-f]+)`)
)

// sandbox reads how long the runtime took for each call of a pod's start. Each call names the result of the one before.
func (l *podResult) sandbox(log []byte, podUID string) error {
	id := podUID
	for _, call := range []struct {
		name  string
		takes *float64
	}{{"RunPodSandbox", &l.RunSandbox}, {"CreateContainer", &l.CreateContainer}, {"StartContainer", &l.StartContainer}} {
		var err error
		*call.takes, id, err = findCall(log, call.name, id)
		if err != nil {
			return err
		}
	}
	return nil
}

// findCall returns the seconds that the successful attempt of a call took, and the ID that it returned, if any.
func findCall(log []byte, name, id string) (seconds float64, result string, _ error) {
	var began time.Time
	for line := range strings.Lines(string(log)) {
		m := logTime.FindStringSubmatch(line)
		if m == nil || !strings.Contains(line, `msg="`+name) || !strings.Contains(line, id) {
			continue
		}
		at, err := time.Parse(time.RFC3339Nano, m[1])
		if err != nil {
			return 0, "", fmt.Errorf("containerd's log: %w", err)
		}
		if strings.Contains(line, " returns ") {
			if m := idOf.FindStringSubmatch(line); m != nil {
				result = m[1]
			}
			return at.Sub(began).Seconds(), result, nil
		}
		began = at
	}
	return 0, "", fmt.Errorf("containerd's log lacks the end of %s for %s", name, id)
}

// counters holds selected metrics of the agent, with keys such as "prepare sum".
type counters map[string]float64

// sample matches the metrics for the duration and number of calls, and for memory.
var sample = regexp.MustCompile(`(?m)^(?:cilium_networkdriver_(?:claim_operation|move)_duration_seconds_(sum|count)\{.*operation="(\w+)".*\}|(process_resident_memory_bytes)) (\S+)$`)

// counters reads the agent's metrics. It returns nil if the current setup has no agent.
func (b *bench) counters(ctx context.Context) (counters, error) {
	if b.current == emptyDriver || b.current == cniPlugins {
		return nil, nil
	}
	text, err := b.Metrics(ctx, b.node)
	if err != nil {
		return nil, err
	}
	return parse(text)
}

func parse(metrics string) (counters, error) {
	c := counters{}
	for _, m := range sample.FindAllStringSubmatch(metrics, -1) {
		v, err := strconv.ParseFloat(m[4], 64)
		if err != nil {
			return nil, fmt.Errorf("metrics: %w", err)
		}
		c[strings.TrimSpace(m[2]+" "+m[1]+m[3])] += v // over all results and stages
	}
	return c, nil
}

// agent reads how long the agent took for each operation, on average.
func (l *podResult) agent(before, now counters, k kind) error {
	if now == nil {
		return nil
	}
	l.Memory = now["process_resident_memory_bytes"]
	if !k.hasClaim() {
		return nil
	}
	for _, o := range []struct {
		name  string
		takes *float64
	}{{"prepare", &l.Prepare}, {"unprepare", &l.Unprepare}, {"attach", &l.Attach}, {"detach", &l.Detach}} {
		if now[o.name+" count"] == before[o.name+" count"] {
			return fmt.Errorf("the agent's metrics do not include the pod's %s", o.name)
		}
		*o.takes = (now[o.name+" sum"] - before[o.name+" sum"]) / (now[o.name+" count"] - before[o.name+" count"])
	}
	return nil
}

// requests counts the agent's requests in the API server's audit log. It ignores watches, which are long-lived,
// events and DeviceClasses.
func requests(audit []byte) int {
	count := 0
	for line := range bytes.Lines(audit) {
		var e struct {
			Stage, Verb string
			User        struct{ Username string }
			ObjectRef   struct{ Resource string }
		}
		if json.Unmarshal(line, &e) == nil && e.Stage == "ResponseComplete" && e.Verb != "watch" &&
			e.User.Username == deploy.AgentUser && e.ObjectRef.Resource != "events" && e.ObjectRef.Resource != "deviceclasses" {
			count++
		}
	}
	return count
}
