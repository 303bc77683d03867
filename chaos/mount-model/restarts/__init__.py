"""What programs see when eggsfuse is restarted. Each check gets a mount of its own, and the same directory on another host."""
