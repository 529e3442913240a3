// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

type Link interface{ Master() int }

type Conn struct{}

func (*Conn) ByIndex(int) (Link, error)      { return nil, nil }
func (*Conn) RequireIndex(int) (Link, error) { return nil, nil }

func unchecked(c *Conn) bool {
	link, err := c.ByIndex(1)
	return err == nil && link.Master() == 0 // want "link is nil if the link is gone"
}

func checkedOnce(c *Conn) int {
	link, _ := c.ByIndex(1)
	if link == nil {
		return 0
	}
	link, _ = c.ByIndex(link.Master())
	return link.Master() // want "link is nil"
}

func required(c *Conn) bool {
	link, err := c.RequireIndex(1)
	return err == nil && link.Master() == 0
}
