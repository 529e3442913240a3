// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestate

import (
	"cmp"
	"context"
	"os"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/test/lab"
)

// OwnNetwork checks that a server keeps its own network and joins no pod's: its addresses, routes, rules and managed
// NICs are those that it has without the driver. The primary network's veths and link-local addresses do not count.
type OwnNetwork struct {
	node *lab.Node
	want sets.Set[string]
	// logged is the length of the node's [lab.NetworkLog] that is already judged.
	logged int
	// names maps an interface's index and its earlier names to its name in the log.
	names map[string]string
}

// RecordOwnNetwork takes the present state of a server as the one without the driver.
func RecordOwnNetwork(ctx context.Context, n *lab.Node) (o *OwnNetwork, err error) {
	o = &OwnNetwork{node: n, names: map[string]string{}}
	o.want, err = o.read(ctx)
	if err == nil {
		_, err = o.Gained()
	}
	return o, err
}

// Difference lists what the node has gained or lost at present.
func (o *OwnNetwork) Difference(ctx context.Context) (gained, lost []string, _ error) {
	now, err := o.read(ctx)
	return sets.List(now.Difference(o.want)), sets.List(o.want.Difference(now)), err
}

// Gained lists what the node has gained at any time since the last call, even briefly or before a reboot.
func (o *OwnNetwork) Gained() ([]string, error) {
	data, err := os.ReadFile(o.node.Log(lab.NetworkLog))
	if err != nil {
		return nil, err
	}
	log := string(data[o.logged:])
	log = log[:strings.LastIndex(log, "\n")+1]
	o.logged += len(log)
	return sets.List(parseOwn(o.withPresentNames(log)).Difference(o.want)), nil
}

var indexedLink = regexp.MustCompile(`^\[(LINK|ADDR)\](\d+): ([^ :@]+)`)

// withPresentNames corrects ip monitor, which keeps using the name that an interface had before udev renamed it.
func (o *OwnNetwork) withPresentNames(log string) string {
	var out strings.Builder
	for line := range strings.Lines(log) {
		if m := indexedLink.FindStringSubmatch(line); m != nil && m[1] == "LINK" {
			o.names[m[2]] = m[3]
		} else if m != nil {
			o.names[m[3]] = o.names[m[2]]
			line = strings.Replace(line, m[3], cmp.Or(o.names[m[3]], m[3]), 1)
		}
		out.WriteString(routeLink.ReplaceAllStringFunc(line, func(link string) string {
			name := strings.TrimPrefix(link, " dev ")
			return " dev " + cmp.Or(o.names[name], name)
		}))
	}
	return out.String()
}

// showRouting labels its lines as ip monitor does.
const showRouting = `ip -o address | sed 's/^/[ADDR]/'; ip -o route show table all | sed 's/^/[ROUTE]/'
(ip rule; ip -6 rule) | sed 's/^/[RULE]/'; `

// ReadRouting lists the addresses, routes and rules that [OwnNetwork] compares. The node need not be a server.
func ReadRouting(ctx context.Context, n *lab.Node) ([]string, error) {
	out, err := n.Run(ctx, showRouting)
	return sets.List(parseOwn(out)), err
}

func (o *OwnNetwork) read(ctx context.Context) (sets.Set[string], error) {
	managed := `networkctl list --no-legend | awk '$5 ~ /^configur/ {print "[NIC]" $2}'`
	if o.node.Manager() == lab.NetworkManager {
		managed = `nmcli -g DEVICE,STATE device | awk -F: '$2 != "unmanaged" {print "[NIC]" $1}'`
	}
	out, err := o.node.Run(ctx, showRouting+managed)
	return parseOwn(out), err
}

var (
	routeTable = regexp.MustCompile(` table \S+`)
	routeLink  = regexp.MustCompile(` dev \S+`)
	notOwn     = regexp.MustCompile(` veth| fe80:| table local| 10\.244\.`)
)

// parseOwn leaves out what changes by itself, such as lifetimes and NetworkManager's metrics.
func parseOwn(text string) sets.Set[string] {
	var facts []string
	for line := range strings.Lines(text) {
		label, rest, _ := strings.Cut(line, "]")
		switch f := strings.Fields(rest); {
		case len(f) == 0 || f[0] == "Deleted":
		case label == "[ADDR":
			facts = append(facts, "address "+f[3]+" dev "+f[1])
		case label == "[ROUTE":
			links := routeLink.FindAllString(rest, -1)
			if links == nil {
				links = []string{" " + f[1]} // such as a blackhole
			}
			for _, link := range links {
				facts = append(facts, "route "+f[0]+link+routeTable.FindString(rest))
			}
		case label == "[RULE":
			facts = append(facts, "rule "+strings.Join(f, " "))
		case label == "[NIC":
			facts = append(facts, "managed "+f[0])
		}
	}
	return sets.New(slices.DeleteFunc(facts, notOwn.MatchString)...)
}
