/** Metrics of the RPC layer since the process started. All connections of a node share one record. */
export interface RpcCounters {
  /** Outgoing notifications dropped: connection closed, send buffer full or message too large. */
  notificationsDropped: number;
  /** Incoming notifications that had no handler, or whose handler threw. */
  notificationsRefused: number;
  /** Connections closed for a protocol violation by the peer. */
  protocolViolations: number;
  /** Connections dropped because the peer stopped responding or reading. */
  deadPeers: number;
  /** Clients rejected before their connection opened: connection limit, certificate or handshake. */
  clientsRefused: number;
}

export function createRpcCounters(): RpcCounters {
  return {
    notificationsDropped: 0,
    notificationsRefused: 0,
    protocolViolations: 0,
    deadPeers: 0,
    clientsRefused: 0,
  };
}
