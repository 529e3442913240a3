// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// hardwareClock is the real-time clock, which QEMU keeps at the host's time.
	hardwareClock = "/sys/class/rtc/rtc0/since_epoch"
	clockSource   = "/sys/devices/system/clocksource/clocksource0/current_clocksource"

	// maxClockLead is how far the node's clock may be ahead of the host's.
	maxClockLead = 10 * time.Second
)

// watchClock replaces a clock source that runs fast, which would shorten every timeout on the node. An emulated TSC
// depends on the host's TSC and on a calibration during boot. The HPET depends on neither, but it is not the default
// because each reading costs a system call.
func watchClock() {
	for ; ; time.Sleep(maxClockLead) {
		if err := correctClock(); err != nil {
			fmt.Printf("lab: cannot keep the node's clock at the host's time: %v\n", err)
			return
		}
	}
}

func correctClock() error {
	now := time.Now() // first, so that a pause between the readings does not look like a lead
	text, err := os.ReadFile(hardwareClock)
	if err != nil {
		return err
	}
	host, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return err
	}
	lead := now.Sub(time.Unix(host, 0))
	if lead <= maxClockLead {
		return nil
	}
	fmt.Printf("lab: the node's clock is %v ahead of the host's; switching to the HPET\n", lead.Round(time.Second))
	return errors.Join(os.WriteFile(clockSource, []byte("hpet"), 0), unix.Settimeofday(&unix.Timeval{Sec: host}))
}
