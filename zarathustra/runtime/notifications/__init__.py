"""Senders of webhooks, e-mail and chat messages, shared by the notifier and the relayer."""
