apiVersion: v2
name: tidings
description: Tells you why something in your cluster broke, from one timeline of every change
type: application
version: 1.0.0
appVersion: "1.0.0"
kubeVersion: ">=1.25.0-0"
keywords: [events, timeline, audit, kubernetes]
