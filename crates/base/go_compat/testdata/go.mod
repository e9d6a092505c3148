module record

go 1.26

require (
	github.com/bmatcuk/doublestar/v4 v4.9.1
	github.com/gobwas/glob v0.2.3
	github.com/json-iterator/go v1.1.12
)

require (
	github.com/modern-go/concurrent v0.0.0-20180228061459-e0a39a4cb421 // indirect
	github.com/modern-go/reflect2 v1.0.2 // indirect
)
