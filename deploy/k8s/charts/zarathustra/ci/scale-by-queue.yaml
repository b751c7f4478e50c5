services: {evaluator: {autoscaling: {by: queue, target: 16, max: 4}}}
