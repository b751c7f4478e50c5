"""Notifier service: reports network events by e-mail, chat, signed webhooks and its log."""
