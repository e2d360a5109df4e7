// The model of one session, by the words of LIN-1 to LIN-3 in SPEC.md.
package main

import (
	"fmt"
	"math"
	"strings"

	"github.com/anishathalye/porcupine"
)

// Data is the content of a session: a counter, and a value that every write sets to a new number.
type Data struct {
	N int `json:"n"`
	V int `json:"v"`
}

// Call is one entry of a history. See Recorded in ../src/processes/contenders.ts.
type Call struct {
	Kind       string `json:"kind"`
	Value      int    `json:"value"`
	Process    int    `json:"process"`
	CalledAt   int64  `json:"calledAt"`
	ReturnedAt int64  `json:"returnedAt"`
	IsOpen     bool   `json:"isOpen"`
	IsRepeated bool   `json:"isRepeated"`
	Ok         bool   `json:"ok"`
	Shown      *Data  `json:"shown"`
	Saw        *Data  `json:"saw"`
}

type life int

const (
	absent life = iota
	live
	ended
)

type state struct {
	life life
	data Data
	// The repeated writes that have taken effect, and whose answer has not been read yet.
	unread string
}

// A call is one operation. A repeated write is two: its effect, and a later read for its answer.
type part int

const (
	whole part = iota
	effect
	answer
)

type operation struct {
	Call
	part part
}

// True for the kinds of calls that change the data.
var writes = map[string]bool{
	"get": false, "touch": false, "isLive": false, "end": false,
	"create": true, "increment": true, "patch": true, "replace": true, "update": true,
}

func operationsOf(calls []Call) ([]porcupine.Operation, error) {
	var operations []porcupine.Operation
	for _, call := range calls {
		isWrite, isKnown := writes[call.Kind]
		if !isKnown {
			return nil, fmt.Errorf("the model has no call %q", call.Kind)
		}
		parts := []part{whole}
		if call.IsOpen {
			// It may take effect at any later time. After all other calls, that is the same as never.
			call.ReturnedAt = math.MaxInt64
		} else if isWrite && call.IsRepeated && call.Ok {
			parts = []part{effect, answer}
		}
		for _, part := range parts {
			operations = append(operations, porcupine.Operation{
				ClientId: call.Process, Input: operation{call, part}, Call: call.CalledAt, Return: call.ReturnedAt,
			})
		}
	}
	return operations, nil
}

// apply returns the state after a call, and false if the call finds no session to act on.
func apply(s state, call Call) (state, bool) {
	if call.Kind == "create" {
		if s.life != absent {
			return s, false
		}
		return state{life: live, data: Data{V: call.Value}}, true
	}
	wasLive := s.life == live
	switch {
	case call.Kind == "end":
		s.life, s.data = ended, Data{}
	case wasLive && call.Kind == "increment":
		s.data.N++
	case wasLive && writes[call.Kind]:
		s.data.V = call.Value
	}
	return s, wasLive
}

func is(given *Data, data Data) bool { return given != nil && *given == data }

func step(before state, op operation) (bool, state) {
	name := fmt.Sprint("(", op.Value, ")")
	if op.part == answer {
		after := before
		after.unread = strings.Replace(before.unread, name, "", 1)
		return after.unread != before.unread && before.life == live && is(op.Shown, before.data), after
	}
	after, ok := apply(before, op.Call)
	switch {
	case op.IsOpen:
		return true, after
	case op.Kind == "end":
		// A repeated end finds the session ended by its first attempt.
		return ok || !op.Ok, after
	case ok != op.Ok:
		return false, after
	case !ok || op.Kind == "isLive":
		return true, after
	case op.Kind == "update" && !is(op.Saw, before.data):
		return false, after
	case op.part == effect:
		after.unread += name
		return true, after
	}
	return is(op.Shown, after.data), after
}

func (d Data) String() string { return fmt.Sprintf("{n: %d, v: %d}", d.N, d.V) }

func (s state) String() string {
	return map[life]string{absent: "absent", live: s.data.String(), ended: "ended"}[s.life]
}

func (op operation) String() string {
	text := op.Kind
	if writes[op.Kind] && op.Kind != "increment" {
		text += fmt.Sprintf("(v: %d)", op.Value)
	}
	if op.Saw != nil {
		text += fmt.Sprint(" of ", *op.Saw)
	}
	switch {
	case op.IsOpen:
		return text + " with an unknown outcome"
	case op.part == effect:
		return text + ", repeated"
	case op.Shown != nil:
		return fmt.Sprint(text, " = ", *op.Shown)
	}
	return fmt.Sprint(text, " = ", op.Ok)
}

var model = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(before, input, _ any) (bool, any) { return step(before.(state), input.(operation)) },

	DescribeOperation: func(input, _ any) string { return input.(operation).String() },
	DescribeState:     func(s any) string { return s.(state).String() },
}
