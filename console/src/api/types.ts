/** Names for parts of the generated types. */

import type * as schema from "./schema";

export type { AuditRecord, ClusterMember, Command, CommandDeliveries, CommandForetold, CommandIssued, Commands, AgentOverview, Failure, Problems, Responses, Problem } from "./schema";
export type CommandDelivery = schema.Delivery;
export type AgentDelivery = schema.AgentDeliveries["deliveries"][number];
export type AgentTransition = schema.AgentHistory["history"][number];
export type AgentWarnings = Pick<schema.AgentHistory, "key_conflict" | "refused_files">;
export type ClusterProblem = schema.Problems["problems"][number];
export type ConfigurationFinding = schema.ConfigurationFindings["findings"][number];
export type GroupChange = schema.GroupChanges["changes"][number];
