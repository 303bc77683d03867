"""Real databases judge the mount: each commit that they have acknowledged must survive each fault."""
