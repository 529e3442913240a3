// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package nodestate reads the state of a node that a test must leave unchanged: its interfaces, the VF settings of its
// PFs, and the state of the driver, kubelet and the runtime.
package nodestate

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/test/lab"
)

// Network is a node's network configuration. It omits interface indexes, which can change.
type Network struct {
	// Links holds the host's interfaces by name, without the veths and the bridge of the pod network.
	Links map[string]Link
	// VFs holds the VF settings that the PFs report.
	VFs []VF
}

// Link is an interface in the host network namespace.
type Link struct {
	MAC, Kind, Parent string
	MTU               int
	Up                bool
	AltNames          []string
	Alias, Group      string
	TxQLen            int
	Promiscuity       int
	AllMulti          int
	// Flags holds the configured flags. It omits UP, which has its own field, and the flags that depend on the carrier.
	Flags []string
}

// VF holds the settings that a PF reports for one VF.
type VF struct {
	PF         string
	VF         int
	MAC        string
	VLAN       int
	VLANQoS    int
	SpoofCheck bool
	Trust      bool
	LinkState  string
	MaxTxRate  int
	MinTxRate  int
}

// ipLink is an interface in the JSON output of `ip link`.
type ipLink struct {
	Name        string   `json:"ifname"`
	Flags       []string `json:"flags"`
	MTU         int      `json:"mtu"`
	Address     string   `json:"address"`
	AltNames    []string `json:"altnames"`
	ParentDev   string   `json:"parentdev"`
	Alias       string   `json:"ifalias"`
	Group       string   `json:"group"`
	TxQLen      int      `json:"txqlen"`
	Promiscuity int      `json:"promiscuity"`
	AllMulti    int      `json:"allmulti"`
	LinkInfo    struct {
		Kind string `json:"info_kind"`
	} `json:"linkinfo"`
	VFs []struct {
		VF       int    `json:"vf"`
		Address  string `json:"address"`
		VLANList []struct {
			VLAN int `json:"vlan"`
			QoS  int `json:"qos"`
		} `json:"vlan_list"`
		SpoofCheck bool   `json:"spoofchk"`
		Trust      bool   `json:"trust"`
		LinkState  string `json:"link_state"`
		Rate       struct {
			MaxTx int `json:"max_tx"`
			MinTx int `json:"min_tx"`
		} `json:"rate"`
	} `json:"vfinfo_list"`
}

// showLinks is the command whose output [parseLinks] reads.
const showLinks = "ip -d -j link show"

// ReadNetwork reads the node's network.
func ReadNetwork(ctx context.Context, n *lab.Node) (Network, error) {
	out, err := n.Run(ctx, showLinks)
	if err != nil {
		return Network{}, err
	}
	return parseLinks([]byte(out))
}

func parseLinks(data []byte) (Network, error) {
	var links []ipLink
	if err := json.Unmarshal(data, &links); err != nil {
		return Network{}, fmt.Errorf("parse the output of ip link %.200q: %w", data, err)
	}
	network := Network{Links: map[string]Link{}}
	for _, l := range links {
		if l.LinkInfo.Kind == "veth" || l.Name == lab.PodBridge {
			continue
		}
		link := Link{
			MAC: l.Address, Kind: l.LinkInfo.Kind, Parent: l.ParentDev, MTU: l.MTU, AltNames: l.AltNames,
			Alias: l.Alias, Group: l.Group, TxQLen: l.TxQLen, Promiscuity: l.Promiscuity, AllMulti: l.AllMulti,
		}
		for _, flag := range l.Flags {
			switch flag {
			case "UP":
				link.Up = true
			case "LOWER_UP", "NO-CARRIER", "RUNNING", "DORMANT":
			default:
				link.Flags = append(link.Flags, flag)
			}
		}
		slices.Sort(link.Flags)
		network.Links[l.Name] = link
		for _, vf := range l.VFs {
			row := VF{
				PF: l.Name, VF: vf.VF, MAC: vf.Address, SpoofCheck: vf.SpoofCheck, Trust: vf.Trust, LinkState: vf.LinkState,
				MaxTxRate: vf.Rate.MaxTx, MinTxRate: vf.Rate.MinTx,
			}
			for _, v := range vf.VLANList {
				row.VLAN = v.VLAN
				row.VLANQoS = v.QoS
			}
			network.VFs = append(network.VFs, row)
		}
	}
	// On kernel 6.1, igb reports a zero MAC address for a VF until the VF is first brought up. Use the interface's
	// address instead, so that this does not look like a change.
	for i, vf := range network.VFs {
		if link, ok := network.Links[fmt.Sprintf("%sv%d", vf.PF, vf.VF)]; ok && vf.MAC == "00:00:00:00:00:00" {
			network.VFs[i].MAC = link.MAC
		}
	}
	return network, nil
}
