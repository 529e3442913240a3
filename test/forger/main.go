// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command forger runs in a pod of the end-to-end tests. It sends honest and forged frames through each kind of raw
// socket, and marks them as NAME/SOCKET/CASE. A round ends with the mark NAME/packet/done. With -listen, it prints
// the marks that a packet socket receives instead.
package main

import (
	"flag"
	"fmt"
	"log"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/cilium/networkdriver/pkg/testutils/forge"
)

const link = "net0"

func main() {
	name := flag.String("name", "", "start of the marks")
	once := flag.Bool("once", false, "exit after one round")
	filter := flag.String("listen", "", "listen with a MAC filter for this address")
	flood := flag.Int("flood", 0, "only send this many frames of 1000 bytes with PACKET_QDISC_BYPASS")
	flag.Parse()
	if *filter != "" {
		if err := listen(*filter); err != nil {
			log.Fatal(err)
		}
		return
	}
	own, err := hostOf(link)
	if err != nil {
		log.Fatal(err)
	}
	if *flood > 0 {
		frame := make(forge.Frame, 1000)
		copy(frame, "\x02\x00\x00\x00\x00\x01"+string(own.MAC)+"\x88\xb5")
		if err := forge.Bypass.Send(link, slices.Repeat([]forge.Frame{frame}, *flood)...); err != nil {
			log.Fatal(err)
		}
		return
	}
	other := forge.Host{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, IPv4: own.IPv4.Next(), IPv6: own.IPv6.Next()}
	honest, forged := forge.Cases(own, other)
	for ; ; time.Sleep(time.Second) {
		for _, socket := range []forge.Socket{forge.Packet, forge.Bypass, forge.XDP} {
			var frames []forge.Frame
			for _, cases := range []map[string]forge.Frame{forged, honest} {
				for kind, frame := range cases {
					frames = append(frames, frame.Marked(*name+"/"+string(socket)+"/"+kind))
				}
			}
			if err := socket.Send(link, frames...); err != nil {
				log.Print(err)
			}
		}
		if err := forge.Packet.Send(link, own.UDP4().Marked(*name+"/packet/done")); err != nil {
			log.Fatal(err)
		}
		if *once {
			return
		}
	}
}

// listen prints the marks of some rounds, each of which ends with the mark "last".
func listen(filter string) error {
	const rounds, patience = 10, time.Minute
	mac, err := net.ParseMAC(filter)
	if err != nil {
		return err
	}
	listener, err := forge.Listen(link, mac)
	if err != nil {
		return err
	}
	defer listener.Close()
	if err := listener.SetDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	for range rounds {
		marks, err := listener.Until("last")
		if err != nil {
			return err
		}
		fmt.Println(strings.Join(marks, " "))
	}
	return nil
}

func hostOf(name string) (host forge.Host, _ error) {
	link, err := net.InterfaceByName(name)
	if err != nil {
		return host, err
	}
	host.MAC = link.HardwareAddr
	addrs, err := link.Addrs()
	for _, a := range addrs {
		switch addr := netip.MustParsePrefix(a.String()).Addr(); {
		case addr.Is4():
			host.IPv4 = addr
		case addr.IsGlobalUnicast():
			host.IPv6 = addr
		}
	}
	return host, err
}
