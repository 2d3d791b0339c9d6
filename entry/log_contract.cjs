module.exports = require("#built/log_contract");
