// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ciliumvlan

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// This file knows Cilium's paths and formats, as of version 1.20.
const (
	runDir        = "run/cilium"
	configFile    = "state/agent-runtime-config.json"
	headerFile    = "state/globals/node_config.h"
	socketFile    = "cilium.sock"
	cniConfigFile = "etc/cni/net.d/05-cilium.conflist"
	hostInterface = "cilium_host"
)

// bypassList is the value of bpf.vlanBypass with which Cilium has started.
type bypassList struct{ IDs []int }

func parseBypass(content []byte) *bypassList {
	var config struct{ VLANBPFBypass json.RawMessage }
	list := &bypassList{}
	if json.Unmarshal(content, &config) != nil || json.Unmarshal(config.VLANBPFBypass, &list.IDs) != nil {
		return nil
	}
	return list
}

// vlanOnLink is a VLAN of the interface with that index.
type vlanOnLink struct{ index, vlan int }

// compiledList is what Cilium's programs pass. It can differ from the settings, because Cilium updates it only when its
// own devices or addresses change.
type compiledList struct {
	all    bool
	passes map[vlanOnLink]bool
}

// parseCompiled reads the macro VLAN_FILTER. It returns a constant, or has a switch on the VLAN in one on the interface.
func parseCompiled(header []byte) *compiledList {
	_, macro, found := strings.Cut(strings.ReplaceAll(string(header), "\\\n", ""), "#define VLAN_FILTER(ifindex, vlan_id) ")
	macro, _, _ = strings.Cut(macro, "\n")
	list := &compiledList{all: macro == "return true", passes: map[vlanOnLink]bool{}}
	if list.all || macro == "return false" {
		return list
	}
	index := 0
	for _, match := range regexp.MustCompile(`case (\d+): (switch)?`).FindAllStringSubmatch(macro, -1) {
		if number, _ := strconv.Atoi(match[1]); match[2] != "" {
			index = number
		} else {
			list.passes[vlanOnLink{index, number}] = true
		}
	}
	if !found || len(list.passes) == 0 {
		return nil
	}
	return list
}

// devicePatterns is Cilium's setting devices. A pattern can start with ! and end with +.
type devicePatterns []string

// selects reports whether the patterns make an interface one of Cilium's devices. The first match decides.
func (patterns devicePatterns) selects(names ...string) bool {
	for _, name := range names {
		for _, pattern := range patterns {
			pattern, excludes := strings.CutPrefix(pattern, "!")
			if prefix := strings.TrimRight(pattern, "+"); name == pattern ||
				prefix != pattern && strings.HasPrefix(name, prefix) {
				return !excludes
			}
		}
	}
	return false
}

var (
	errNotListening = errors.New("nothing listens on Cilium's socket")
	errRefused      = errors.New("the API of Cilium does not show the setting")
)

// askForDevices gets the setting from Cilium's API, because no file has it.
func askForDevices(socket, proc string) (*devicePatterns, error) {
	const timeout = 5 * time.Second
	conn, err := net.DialTimeout("unix", socket, timeout)
	if err != nil {
		return nil, errors.Join(errNotListening, err)
	}
	defer conn.Close()
	// The API shows a value from the command line as empty.
	if patterns := flagOfPeer(conn.(*net.UnixConn), proc, "--devices"); patterns != "" {
		return parsePatterns(patterns), nil
	}
	client := http.Client{Timeout: timeout, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return conn, nil },
	}}
	response, err := client.Get("http://localhost/v1/debuginfo")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusForbidden || response.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("%w: GET /v1/debuginfo: %s", errRefused, response.Status)
	} else if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET /v1/debuginfo: %s", response.Status)
	}
	settings, err := decodeSettings(json.NewDecoder(response.Body))
	if err != nil {
		return nil, fmt.Errorf("decode /v1/debuginfo: %w", err)
	}
	i := slices.IndexFunc(settings, func(setting string) bool { return strings.HasPrefix(setting, "devices:") })
	if i < 0 {
		return nil, errRefused
	}
	return parsePatterns(strings.TrimPrefix(settings[i], "devices:")), nil
}

func parsePatterns(text string) *devicePatterns {
	return new(devicePatterns(strings.Fields(strings.ReplaceAll(text, ",", " "))))
}

// flagOfPeer returns the values that a flag has on the command line of the socket's server, each followed by a comma.
func flagOfPeer(conn *net.UnixConn, proc, flag string) (values string) {
	var commandLine []byte // An agent that can reach the socket can read this too.
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			if peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				commandLine, _ = os.ReadFile(fmt.Sprintf("%s/%d/cmdline", proc, peer.Pid))
			}
		})
	}
	for arg := range strings.SplitSeq(strings.ReplaceAll(string(commandLine), "\x00"+flag+"\x00", "\x00"+flag+"="), "\x00") {
		if value, found := strings.CutPrefix(arg, flag+"="); found {
			values += value + ","
		}
	}
	return values
}

// decodeSettings stops after the settings, because all Services and policies of the cluster follow them.
func decodeSettings(d *json.Decoder) (settings []string, err error) {
	for _, err = d.Token(); err == nil; err = d.Decode(&ignored{}) {
		key, err := d.Token()
		if err != nil {
			return nil, err
		}
		if key == "environment-variables" {
			err := d.Decode(&settings)
			return settings, err
		}
	}
	return nil, err
}

// ignored accepts any JSON value.
type ignored struct{}

func (ignored) UnmarshalJSON([]byte) error { return nil }
