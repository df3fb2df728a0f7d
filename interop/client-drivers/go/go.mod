module driver

go 1.24

require tidings v0.1.0

replace tidings => ../../../sdk/go
