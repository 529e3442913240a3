// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"cmp"
	"time"
)

// DefaultAddressRetain is how long a network reserves a released address by default. It matches the CRD schema.
const DefaultAddressRetain = 24 * time.Hour

// Defaults of a node config's spec. They match the CRD schema.
const (
	DefaultDriverName                   = "networkdriver.cilium.io"
	DefaultDraRegistrationRetryInterval = 1
	DefaultDraRegistrationTimeout       = 5
	DefaultDraRegistrationMaxAttempts   = 10
)

const defaultLinks = 32

const defaultMacvlanMode, defaultIPvlanMode, defaultIPoIBMode = "bridge", "L2", "datagram"

// Default fills in unset fields with the same defaults that the API server applies.
func (s *CiliumNetworkDriverNodeConfigSpec) Default() {
	if s.DriverName == "" {
		s.DriverName = DefaultDriverName
	}
	if s.DraRegistrationRetryInterval == 0 {
		s.DraRegistrationRetryInterval = DefaultDraRegistrationRetryInterval
	}
	if s.DraRegistrationTimeout == 0 {
		s.DraRegistrationTimeout = DefaultDraRegistrationTimeout
	}
	if s.DraRegistrationMaxAttempts == 0 {
		s.DraRegistrationMaxAttempts = DefaultDraRegistrationMaxAttempts
	}
	if managers := s.DeviceManagerConfigs; managers != nil {
		if managers.Bridge != nil {
			managers.Bridge.setDefaults()
		}
		if managers.Macvlan != nil {
			managers.Macvlan.setDefaults()
		}
		if managers.IPoIB != nil {
			managers.IPoIB.setDefaults()
		}
		if managers.IPvlan != nil {
			for i := range managers.IPvlan.Parents {
				p := &managers.IPvlan.Parents[i]
				p.Mode = cmp.Or(p.Mode, defaultIPvlanMode)
				p.Links = cmp.Or(p.Links, defaultLinks)
			}
		}
	}
	for i := range s.Pools {
		if s.Pools[i].Mode == "" {
			s.Pools[i].Mode = ModeAttach
		}
		if s.Pools[i].Claims == "" {
			s.Pools[i].Claims = ClaimsAny
		}
		if s.Pools[i].FaultEffect == "" {
			s.Pools[i].FaultEffect = FaultEffectNoSchedule
		}
	}
}
