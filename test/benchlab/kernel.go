// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/test/lab"
)

// bareFlag makes this program run on a node and measure the kernel's moves.
const bareFlag = "bare"

// printKernel writes the results of [measureKernel] as JSON.
func printKernel(w io.Writer, vf string, times int) error {
	took, err := measureKernel(vf, times)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(took)
}

// ownCPU returns the seconds of CPU time that this process has used.
func ownCPU() float64 {
	var used unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &used) // every Linux has this clock
	return time.Duration(used.Nano()).Seconds()
}

// kernelTimes holds the seconds of CPU time for giving a VF to a pod, and for taking it back.
type kernelTimes struct{ In, Out float64 }

// measureKernel repeatedly sets a VF's VLAN, moves the VF into a new network namespace, renames it, brings it up and
// then undoes all that. These are the kernel requests that any driver needs for a pod with a VF.
func measureKernel(name string, times int) ([]kernelTimes, error) {
	host, err := netnamespace.Open("/proc/self/ns/net")
	if err != nil {
		return nil, err
	}
	defer host.Close()
	hostConn, err := rtlink.Dial(slog.New(slog.DiscardHandler), host)
	if err != nil {
		return nil, err
	}
	defer hostConn.Close()
	pf, err := hostConn.RequireName(lab.Uplink)
	if err != nil {
		return nil, err
	}
	number, err := vfNumber(name)
	if err != nil {
		return nil, err
	}
	var took []kernelTimes
	for range times {
		pod, err := netnamespace.New()
		if err != nil {
			return nil, err
		}
		t, err := attachAndDetach(hostConn, host, pod, pf.Attrs().Index, number, name)
		pod.Close()
		if err != nil {
			return nil, err
		}
		took = append(took, t)
	}
	return took, nil
}

func attachAndDetach(hostConn *rtlink.Conn, host, pod *netnamespace.Namespace, pf, number int,
	name string) (kernelTimes, error) {
	podConn, err := rtlink.Dial(slog.New(slog.DiscardHandler), pod)
	if err != nil {
		return kernelTimes{}, err
	}
	defer podConn.Close()
	vf, err := hostConn.RequireName(name)
	if err != nil {
		return kernelTimes{}, err
	}
	start := ownCPU()
	if err := hostConn.SetVFVLAN(pf, number, vlan, 0, unix.ETH_P_8021Q); err != nil {
		return kernelTimes{}, err
	}
	if err := hostConn.Change(vf.Attrs().Index,
		rtlink.Change{To: pod, Name: podIfName, Flags: unix.IFF_UP, Mask: unix.IFF_UP}); err != nil {
		return kernelTimes{}, err
	}
	took := kernelTimes{In: ownCPU() - start}
	inPod, err := podConn.RequireName(podIfName)
	if err != nil {
		return kernelTimes{}, err
	}
	start = ownCPU()
	// Restore the original up or down state on the host.
	if err := podConn.Change(inPod.Attrs().Index,
		rtlink.Change{To: host, Name: name, Flags: vf.Attrs().RawFlags & unix.IFF_UP, Mask: unix.IFF_UP}); err != nil {
		return kernelTimes{}, err
	}
	if err := hostConn.SetVFVLAN(pf, number, 0, 0, unix.ETH_P_8021Q); err != nil {
		return kernelTimes{}, err
	}
	took.Out = ownCPU() - start
	return took, nil
}

// vfNumber returns the index of a VF from the interface name that the lab gave it.
func vfNumber(name string) (number int, err error) {
	if _, err := fmt.Sscanf(name, lab.Uplink+"v%d", &number); err != nil {
		return 0, fmt.Errorf("%q is not the name of a VF: %w", name, err)
	}
	return number, nil
}
