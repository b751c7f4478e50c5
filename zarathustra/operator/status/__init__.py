"""What the network says of the operator: its seat, its stake and what it earned."""
