module node-failures

go 1.24

require tidings.example/tidings.git/sdk/go v1.0.0

replace tidings.example/tidings.git/sdk/go => ../../sdk/go
