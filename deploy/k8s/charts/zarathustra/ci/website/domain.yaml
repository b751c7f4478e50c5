website: {domain: ml.example.org, issuer: letsencrypt}
