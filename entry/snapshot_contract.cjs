module.exports = require("#built/snapshot_contract");
