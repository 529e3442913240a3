// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package httpserver

import (
	"container/list"
	"net"
	"net/http"
	"sync"
)

// connections limits the number of a server's connections. At the limit it closes the connection that has been inactive
// the longest, so a client that merely holds connections open cannot lock others out.
type connections struct {
	max int

	mu sync.Mutex // guards the fields below
	// order lists the connections by their last state change, oldest first.
	order list.List
	known map[net.Conn]*list.Element
}

func newConnections(most int) *connections {
	return &connections{max: most, known: map[net.Conn]*list.Element{}}
}

// changed is the server's [http.Server.ConnState].
func (c *connections) changed(conn net.Conn, state http.ConnState) {
	if victim := c.note(conn, state); victim != nil {
		_ = victim.Close() // The connection is dropped even if Close fails.
	}
}

// note records a state change and returns the connection to close, if any.
func (c *connections) note(conn net.Conn, state http.ConnState) net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	element := c.known[conn]
	switch {
	case state == http.StateClosed || state == http.StateHijacked:
		if element != nil {
			c.forget(element)
		}
		return nil
	case element != nil:
		c.order.MoveToBack(element)
		return nil
	case state != http.StateNew:
		return nil // The connection was already evicted.
	}
	c.known[conn] = c.order.PushBack(conn)
	if c.order.Len() <= c.max {
		return nil
	}
	oldest := c.order.Front()
	c.forget(oldest)
	return oldest.Value.(net.Conn)
}

func (c *connections) forget(element *list.Element) {
	c.order.Remove(element)
	delete(c.known, element.Value.(net.Conn))
}
