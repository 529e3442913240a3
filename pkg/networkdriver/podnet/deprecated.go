// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file forwards released names, some of which are deprecated at their new place too.

// Package podnet forwards to internal/agent/podnet.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package podnet

import (
	"log/slog"

	"github.com/cilium/networkdriver/internal/agent/podnet"
)

type (
	Announcer      = podnet.Announcer
	Debt           = podnet.PendingRename
	Debts          = podnet.Debts
	NameTakenError = podnet.NameTakenError
	Config         = podnet.Config
	Mover          = podnet.Mover
	Place          = podnet.Place
	Sighting       = podnet.Location
	Follower       = podnet.Follower
)

const (
	Gone      = podnet.Gone
	InPod     = podnet.InPod
	OnHost    = podnet.OnHost
	Elsewhere = podnet.Elsewhere
)

var (
	ErrLinkGone      = podnet.ErrLinkGone
	ErrAnotherLink   = podnet.ErrLinkReplaced
	ErrHostNamespace = podnet.ErrHostNamespace
	ErrUnreachable   = podnet.ErrUnreachable
)

func NewAnnouncer(log *slog.Logger) *Announcer {
	return podnet.NewAnnouncer(log)
}

func New(log *slog.Logger, cfg Config) *Mover {
	return podnet.New(log, cfg)
}
