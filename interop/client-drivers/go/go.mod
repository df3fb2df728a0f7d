module driver

go 1.24

// The path that the library had before 1.0.0. Programs that import it must keep working.
require tidings v0.1.0

replace tidings => ../../../sdk/go
