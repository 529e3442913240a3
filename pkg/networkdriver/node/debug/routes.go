// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package debug is the agent's part of the local API, which package debugapi serves.
//
//	GET /networkdriver             the devices and what they are used for, see [Device]
//	GET /networkdriver/interfaces  the pods' interfaces, see [Interface]
//	GET /networkdriver/check       what would keep the driver from working on the node
//	POST /networkdriver/check      tests a free device; the only route that changes the node
//	POST /networkdriver/tap        streams the frames of pods, see package traffic
package debug

import (
	"fmt"
	"io"
	"net/http"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/strictjson"
)

const checkPath = "/networkdriver/check"

// maxRequest limits a request's size in bytes. A valid request is much smaller.
const maxRequest = 4 << 10

// Handler serves the routes of an agent.
type Handler struct {
	http.ServeMux
	Agent checkreport.Agent
}

// NewHandler returns the routes for the agent and its tables.
func NewHandler(db *statedb.DB, agent checkreport.Agent) *Handler {
	h := &Handler{Agent: agent}
	handle := func(pattern string, answer func(*http.Request) (any, error)) {
		h.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			body, err := answer(r)
			if err != nil {
				debugapi.WriteJSON(w, http.StatusUnprocessableEntity, debugapi.Error{Message: err.Error()})
				return
			}
			debugapi.WriteJSON(w, http.StatusOK, body)
		})
	}
	handle("GET /networkdriver", func(*http.Request) (any, error) { return Devices(db), nil })
	handle("GET /networkdriver/interfaces", func(*http.Request) (any, error) { return Interfaces(db), nil })
	handle("GET "+checkPath, func(*http.Request) (any, error) { return h.Agent.CheckNode(), nil })
	handle("POST "+checkPath, func(r *http.Request) (any, error) {
		var request checkreport.DeviceRequest
		if err := decodeRequest(r, &request); err != nil {
			return nil, err
		}
		return h.Agent.CheckDevice(r.Context(), request)
	})
	return h
}

// decodeRequest reads the whole body, because only then does the server notice that a client has disconnected.
func decodeRequest(r *http.Request, request any) error {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxRequest))
	if err == nil {
		err = strictjson.Unmarshal(body, request)
	}
	if err != nil {
		return fmt.Errorf("decode the request: %w", err)
	}
	return nil
}
