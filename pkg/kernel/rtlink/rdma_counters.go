// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Counters returns the hardware counters of an RDMA device by name, added up over its ports. The result is empty if the
// device is not visible in the namespace or its driver has no counters.
func (r *RDMA) Counters(name string) (map[string]uint64, error) {
	counters := map[string]uint64{}
	device, err := r.Find(name)
	if device == nil || err != nil {
		return counters, err
	}
	statistics, err := r.handle.RdmaStatistic(device)
	switch {
	case errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP):
		return counters, nil
	case err != nil:
		return nil, fmt.Errorf("read the counters of RDMA device %s in %s: %w", name, r.netns, err)
	}
	for _, port := range statistics.RdmaPortStatistics {
		for counter, value := range port.Statistics {
			counters[counter] += value
		}
	}
	return counters, nil
}
