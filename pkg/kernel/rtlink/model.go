// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Model answers requests in place of the kernel, for one network namespace. It gets them as the kernel would, so that
// a test covers all code that builds a request or decodes a reply.
type Model interface {
	// Answer returns the replies to an rtnetlink request, without their netlink headers.
	Answer(request *nl.NetlinkRequest) ([][]byte, error)
	// Dump returns the replies to a dump request of a type such as RTM_GETLINK.
	Dump(request uint16) ([][]byte, error)
	// Ethtool is [Conn.Ethtool].
	Ethtool(name string, data []byte) error
}

func askModel(model Model, req *nl.NetlinkRequest) ([][]byte, error) {
	if req.Flags&unix.NLM_F_DUMP == unix.NLM_F_DUMP {
		return model.Dump(req.Type)
	}
	return model.Answer(req)
}

// DialModel returns a Conn without a socket. Its methods that need the netlink library fail.
func DialModel(log *slog.Logger, name string, model Model) *Conn {
	c := &Conn{log: log, netns: name, model: model}
	c.once.Do(func() { c.handleErr = fmt.Errorf("it is a model: %w", errors.ErrUnsupported) })
	return c
}
