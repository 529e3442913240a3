// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strings"

	"github.com/cilium/networkdriver/test/e2e/promises"
)

// This file has the promises of TestPromises about the address of a Service.

// createService gives the Service of the pod app an address in each subnet of the main network. Where that cannot work,
// the Service must say so.
func (s *promiseSite) createService() {
	addresses, isPossible := s.ServiceAddresses(s.plan.Main)
	service := serviceWithAddress(s.app.Name, s.networkName("main"), addresses...)
	s.mustShell(applying(strings.Replace(service, "app=", "name=", 1)))
	if isPossible {
		s.serviceAddresses = addresses
		s.checkService()
		return
	}
	s.await(promises.ServiceIsRefused, s.app, func() string {
		out := s.mustShell("kubectl describe service " + s.app.Name)
		return problemIf(!strings.Contains(out, "AddressRefused"), out)
	})
}

func (s *promiseSite) checkService() {
	for _, address := range s.serviceAddresses {
		router := s.MainSubnet() + promises.Router
		if strings.Contains(address, ":") {
			router = s.MainPrefix() + "1"
		}
		s.await(promises.ServiceAnswers, s.app, func() string {
			return problemIf(!s.pingsFromHost(router, address), fmt.Sprint(address, " does not answer"))
		})
	}
}
