// Measures the servers' CPU time, from Linux's process table.

package main

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
)

// The unit of the times in /proc, which is fixed in Linux's ABI.
const clockTicksPerSecond = 100

// cpuSeconds returns the total user and system time of the processes.
func cpuSeconds(pids []string) (float64, error) {
	ticks := 0
	for _, pid := range pids {
		stat, err := os.ReadFile("/proc/" + pid + "/stat")
		if err != nil {
			return 0, err
		}
		// The program's name, in parentheses, may contain spaces.
		fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
		for _, field := range fields[11:13] {
			value, err := strconv.Atoi(string(field))
			if err != nil {
				return 0, fmt.Errorf("failed to read the CPU time of process %s: %w", pid, err)
			}
			ticks += value
		}
	}
	return float64(ticks) / clockTicksPerSecond, nil
}
