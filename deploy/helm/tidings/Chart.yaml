apiVersion: v2
name: tidings
description: One ordered, durable, replayable timeline of everything that happens in a cluster
type: application
version: 1.0.0
appVersion: "1.0.0"
kubeVersion: ">=1.25.0-0"
keywords: [events, timeline, audit, kubernetes]
