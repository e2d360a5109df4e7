// Checks histories of sessions for linearizability.
//
// Each line of the input is the history of one session, as a JSON array of calls. For each, a line of the output has
// the verdict: "ok", or what is wrong. Ends with 2 if the input cannot be read.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/anishathalye/porcupine"
)

var (
	timeout = flag.Duration("timeout", time.Minute, "the time for one session")
	keep    = flag.Int("keep", 3, "the number of failed histories to save in the temporary directory")
)

// explain names the first call to return that the longest valid order leaves out.
func explain(operations []porcupine.Operation, info porcupine.LinearizationInfo) string {
	var longest []int
	for _, order := range info.PartialLinearizations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	reached, isPlaced := state{}, map[int]bool{}
	for _, at := range longest {
		isPlaced[at] = true
		_, reached = step(reached, operations[at].Input.(operation))
	}
	var first *porcupine.Operation
	for at := range operations {
		if !isPlaced[at] && (first == nil || operations[at].Return < first.Return) {
			first = &operations[at]
		}
	}
	return fmt.Sprintf("%v in process %d does not fit after %v", first.Input, first.ClientId, reached)
}

// save writes a history and Porcupine's picture of it to a new directory, and returns its path.
func save(history []byte, info porcupine.LinearizationInfo) (string, error) {
	directory, err := os.MkdirTemp("", "sojourn-history-")
	if err == nil {
		err = os.WriteFile(filepath.Join(directory, "history.json"), history, 0o600)
	}
	if err == nil {
		err = porcupine.VisualizePath(model, info, filepath.Join(directory, "history.html"))
	}
	return directory, err
}

func judge(history []byte) (string, error) {
	var calls []Call
	if err := json.Unmarshal(history, &calls); err != nil {
		return "", err
	}
	operations, err := operationsOf(calls)
	if err != nil {
		return "", err
	}
	result, info := porcupine.CheckOperationsVerbose(model, operations, *timeout)
	if result == porcupine.Ok {
		return "ok", nil
	}
	verdict := fmt.Sprintf("undecided: Porcupine found no order of %d calls within %v", len(calls), *timeout)
	if result == porcupine.Illegal {
		verdict = "not linearizable: " + explain(operations, info)
	}
	if *keep--; *keep < 0 {
		return verdict, nil
	}
	directory, err := save(history, info)
	return verdict + ". See " + directory, err
}

func main() {
	flag.Parse()
	for input := json.NewDecoder(os.Stdin); ; {
		var history json.RawMessage
		var verdict string
		err := input.Decode(&history)
		if err == io.EOF {
			return
		}
		if err == nil {
			verdict, err = judge(history)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		fmt.Println(verdict)
	}
}
