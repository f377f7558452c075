//go:build clientv3_5

package main

// listPuts does nothing: the releases before 3.7 have no streams.
func (w *work) listPuts() {}
