gateway: {domain: gateway.example.org, issuer: letsencrypt}
