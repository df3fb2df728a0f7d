// The domain is reserved for examples, because the project has no public host. README.md shows how Go finds the repository.
module tidings.example/tidings.git/sdk/go

go 1.24
