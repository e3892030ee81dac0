/** What the network plan and the container runtime both know about the names of networks on the engine. */

/** Begins the name of the ingress network. It sorts first: engines take the default route from there. */
export const INGRESS_ENGINE_PREFIX = '0sw-';
