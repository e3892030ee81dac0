# Each host's own proxy, through which the client still reaches a primary that is cut off from the others.
services:
  primary:
    ports: [{ target: 5432, published: 5432, mode: host }]
