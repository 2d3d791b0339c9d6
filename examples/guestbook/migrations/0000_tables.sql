CREATE TABLE `fences` (
	`name` text PRIMARY KEY NOT NULL,
	`token` integer NOT NULL
);
--> statement-breakpoint
CREATE TABLE `messages` (
	`position` integer PRIMARY KEY NOT NULL,
	`key` text NOT NULL,
	`body` text NOT NULL
);
--> statement-breakpoint
CREATE UNIQUE INDEX `messages_key_unique` ON `messages` (`key`);--> statement-breakpoint
CREATE TABLE `reports` (
	`scheduledAt` integer PRIMARY KEY NOT NULL,
	`messageCount` integer NOT NULL,
	`instance` integer NOT NULL,
	`token` integer NOT NULL
);
