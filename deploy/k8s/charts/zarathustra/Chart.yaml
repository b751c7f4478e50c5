apiVersion: v2
name: zarathustra
description: The services of a Zarathustra operator, a network's website, or a whole test network
type: application
version: 0.13.0-dev0 # the project's version, in the SemVer spelling that Helm requires
appVersion: "0.13.0.dev0" # the project's version, and the tag of its images
kubeVersion: ">=1.27.0-0"
keywords: [avs, eigenlayer, machine-learning]
