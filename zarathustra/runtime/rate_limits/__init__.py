"""Rate and concurrency limits on what untrusted senders can make a service do.

per_client        HTTP requests or bytes per time window, and open connections, for each IP address
connections       open connections to one port; a newcomer replaces another instead of being rejected
per_block         distinct Kafka records per chain block, for each operator
dead_letters      dead letters and log lines per minute, for each sender and in total
fair_semaphore    capacity that projects share round-robin; callers wait instead of being rejected
"""
