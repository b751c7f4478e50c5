services:
  relayer:
    enabled: true
    settings:
      RELAYER_KEY_FILE: {secret: relayer, key: key.json}
      RELAYER_KEY_PASSWORD: {secret: relayer, key: password}
