// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// showTuning prints a line for the interface $nic: its receive ring, channels, delay, and busy polling.
const showTuning = `echo tuning $(ethtool -g $nic | grep ^RX: | tail -n 1) \
	$(ethtool -l $nic 2>/dev/null | grep ^Combined: | tail -n 1) \
	$(ethtool -c $nic | grep ^rx-usecs:) $(cd /sys/class/net/$nic; cat napi_defer_hard_irqs gro_flush_timeout)
`

// readClock calls clock_gettime, because linuxptp opens a clock only for writing.
const readClock = `perl -e 'open(C, "<", $ARGV[0]) or die $!; $t = "\0" x 16;
	syscall(228, -8 * fileno(C) - 5, $t) == 0 or die $!; print "seconds ", unpack("q", $t), "\n";
	open(W, "+<", $ARGV[0]) or print "cannot write: $!\n"' $PTP_CLOCK_DATA
echo files /dev/ptp* metadata $(grep -rh -A 1 ptpClock ` + attributesDir + `)
`

// steerClock runs ptp4l until its port is ready.
const steerClock = `phc_ctl -q $PTP_CLOCK_DATA set 1000
ptp4l -2 -m -q -i data -p $PTP_CLOCK_DATA --uds_address /dev/shm/ptp4l > /dev/shm/log 2>&1 &
for i in $(seq 60); do grep -q 'port 1.* to LISTENING' /dev/shm/log && break; sleep 0.5; done
kill $!; wait; cat /dev/shm/log
`

// TestLowLatency gives unprivileged pods a tuned physical NIC and its PTP clock. Each pod is deleted while the agent is
// down. The scripts are the containers' commands, because nsenter would escape their user and their device rules.
func TestLowLatency(t *testing.T) {
	e := startWithPlainPFs(t)
	e.needsCDI()
	require.NoError(e, e.ImportPTP(e.ctx))
	n := e.node
	onHost := func(script string) string { return e.onNode(n, "nic="+lab.Uplink+"; "+script) }
	// The host's values are not the defaults, which a driver rebind would restore too.
	onHost("ip link set $nic up && ethtool -G $nic rx 320 && echo 1 > /sys/class/net/$nic/napi_defer_hard_irqs")
	e.atEnd(func() { onHost("ethtool -G $nic rx 256; echo 0 > /sys/class/net/$nic/napi_defer_hard_irqs") })
	e.checkRestoredAtEnd()
	original, function := onHost(showTuning), onHost("readlink -f /sys/class/net/$nic/device")
	require.Regexp(e, `^tuning RX: 320 Combined: \d rx-usecs: 3 1 0$`, original)
	clock := func() string { return onHost("ls " + function + "/ptp") }

	e.configure(n.Name(), railSpec())
	e.waitDevices(n.Name(), "rails", 1)
	start := func(name, access, settings, script string, changes ...func(*corev1.Pod)) {
		e.class(name, "rails", `{"clock": "`+access+`", "podIfName": "data"}`)
		e.network(name, "{namespaceSelector: {}, interface: {"+settings+"}}")
		e.networkTemplate(name, name, name, `{"network": %q}`)
		e.unprivilegedPod(name, n.Name(), name, lab.PTPImage,
			"nic=data; "+showTuning+script+"echo finished; exec sleep 1000000", changes...)
	}
	output := func(pod string) string {
		e.waitRunning(pod)
		e.waitForText(func() string { return e.containerLog(pod) }, "finished")
		return e.containerLog(pod)
	}
	awaitRestored := func() {
		e.waitNoAllocations(n)
		e.waitForText(func() string { return onHost(showTuning) }, original)
	}
	deleteWithoutAgent := func(pod string) {
		e.deletePods(pod)
		e.waitNoContainers(n)
		e.startAgent(n)
		awaitRestored()
	}

	start("greedy", "Read", "rings: {rx: 8192}", "")
	e.waitForEvent("greedy", "interface.rings.rx: 8192 is more than the card's limit of 4096")
	e.deletePods("greedy")
	awaitRestored()

	start("reader", "Read",
		"rings: {rx: 1024}, channels: {combined: 2}, coalescing: {rxUsecs: 20}, napiDeferHardIRQs: 2, groFlushTimeout: 200000",
		readClock)
	log := output("reader")
	assert.Contains(e, log, "tuning RX: 1024 Combined: 2 rx-usecs: 20 2 200000")
	assert.Regexp(e, `seconds \d{10}`, log)
	assert.Contains(e, log, "cannot write: Operation not permitted")
	assert.Regexp(e, "files /dev/"+clock()+" metadata .*ptpClock.*/dev/"+clock(), log)
	e.killAgent(n)
	deleteWithoutAgent("reader")

	start("ptp4l", "Steer", "", steerClock, func(pod *corev1.Pod) {
		pod.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{Capabilities: &corev1.Capabilities{
			Drop: []corev1.Capability{"ALL"}, Add: []corev1.Capability{"NET_ADMIN", "NET_RAW"},
		}}
	})
	log = output("ptp4l")
	given := clock()
	assert.Contains(e, log, original, "the next pod finds the NIC as it was")
	assert.Contains(e, log, "set clock time to 1000")
	assert.Contains(e, log, "selected /dev/"+given+" as PTP clock")
	assert.Regexp(e, "port 1.* to LISTENING", log)
	e.killAgent(n)
	onHost("cd /sys/bus/pci/drivers/igb && for step in unbind bind; do basename " + function + " > $step; done")
	assert.NotEqual(e, given, clock(), "no new clock gets the number that a running container may open")
	deleteWithoutAgent("ptp4l")
	assert.Equal(e, given, clock(), "the number is free for the agent's rebind once the container has exited")
}

// TestTunedVF has no clock, so that the release restores the VF without a driver rebind.
func TestTunedVF(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.configure(n.Name(), sriovPools(vfPool("tuned", 0)))
	e.waitDevices(n.Name(), "tuned", 1)
	state := func() string { return e.onNode(n, "nic="+vfName(0)+"; "+showTuning) }
	original := state()
	e.class("vf", "tuned")
	e.network("tuned", "{namespaceSelector: {}, interface: {rings: {rx: 512}, coalescing: {rxUsecs: 20}, groFlushTimeout: 9}}")
	e.networkTemplate("tuned", "vf", "tuned", `{"network": %q, "podIfName": "data"}`)
	e.unprivilegedPod("tuned", n.Name(), "tuned", lab.TestImage, "exec sleep 1000000")
	e.waitRunning("tuned")
	assert.Equal(e, "tuning RX: 512 rx-usecs: 20 0 9", e.mustInPod("tuned", "nic=data; "+showTuning))
	e.deletePods("tuned")
	e.waitNoAllocations(n)
	assert.Equal(e, original, state())

	start := func(name string, settings v2alpha1.NetworkTuning) {
		text, err := json.Marshal(settings)
		require.NoError(e, err)
		e.network(name, "{namespaceSelector: {}, interface: "+string(text)+"}")
		e.networkTemplate(name, "vf", name, `{"network": %q, "podIfName": "data"}`)
		e.unprivilegedPod(name, n.Name(), name, lab.TestImage, "exec sleep 1000000")
	}
	settings := manualTuning(t)
	start("channels", settings)
	e.waitForEvent("channels", "interface.channels: the card does not report this setting") // igbvf has one queue
	e.deletePods("channels")
	e.waitNoAllocations(n)

	settings.Channels = v2alpha1.NetworkTuning{}.Channels
	start("manual", settings)
	e.waitRunning("manual")
	e.waitForEvent("manual", "interface.coalescing.rxUsecs is 1 instead of 0")
	assert.Equal(e, "tuning RX: 1024 rx-usecs: 1 2 200000", e.mustInPod("manual", "nic=data; "+showTuning))
	e.deletePods("manual")
	e.waitNoAllocations(n)
	assert.Equal(e, original, state())
}

// manualTuning returns the tuning of the manual's example.
func manualTuning(t *testing.T) v2alpha1.NetworkTuning {
	manual, err := os.ReadFile(filepath.Join(repository, "Documentation/guides/low-latency.md"))
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(manual), "\n  interface:\n")
	text, _, _ := strings.Cut(rest, "---")
	var settings v2alpha1.NetworkTuning
	require.NoError(t, yaml.UnmarshalStrict([]byte(text), &settings))
	require.NotZero(t, settings.Coalescing)
	return settings
}
